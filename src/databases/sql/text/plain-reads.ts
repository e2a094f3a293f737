import { NAME, type SqlStatement } from './sql-statement.ts'

const QUERIES: ReadonlySet<string> = new Set(['select', 'with', 'values', 'table', 'show'])

export const SHARE_LOCK = /\bfor (?:key )?share\b|\bin share mode\b/i
export const ROW_LOCK = new RegExp(String.raw`\bfor (?:no key )?update\b|${SHARE_LOCK.source}`, 'i')

/** Marks a statement of Concordat's own that locks only to read the latest version of a row. */
export const NO_GUARD = '/* no guard */'

/** `INTO` writes a table, a file or a variable. */
const SIDE_EFFECT = /\binto\b|:=|\bnext value for\b/i
const WRITE = /(?<!\.|\b(?:for|key) )\b(?:update|delete)\b/i

/** The name of a common table expression with its columns, which looks like a call. */
const CTE_COLUMNS = new RegExp(
  String.raw`(?<=\bwith |\brecursive |, ?)${NAME} ?\([^()]*\) ?as (?:not )?(?:materialized ?)?(?=\([( ]*(?:select|values|with)\b)`,
  'gi',
)

/** Keywords that a parenthesis may follow, and built-in functions without side effects. Patterns would also match an application's own. */
const HARMLESS: ReadonlySet<string> = new Set(
  `against all and any array as between both by case cube distinct div else escape except exists filter first for from group
  grouping having ilike in index intersect interval is join key lateral leading like limit match materialized mod next not of
  offset on only or over overlaps partition regexp rlike rollup row select sets some then to trailing union using values varying
  when where xor zone columns binary char character decimal numeric varchar timestamp timestamptz datetime
  cast convert coalesce nullif greatest least if ifnull isnull num_nulls num_nonnulls
  count sum min max avg every bool_and bool_or bit_and bit_or any_value array_agg string_agg group_concat stddev stddev_pop
  stddev_samp variance var_pop var_samp corr mode percentile_cont percentile_disc
  row_number rank dense_rank percent_rank cume_dist ntile lag lead first_value last_value nth_value
  abs ceil ceiling floor round trunc truncate sign power pow sqrt exp ln log10 pi sin cos tan asin acos atan atan2 radians
  degrees random rand width_bucket
  lower upper lcase ucase initcap length char_length character_length octet_length bit_length concat concat_ws substr substring
  substring_index split_part left right trim btrim ltrim rtrim lpad rpad replace translate reverse repeat overlay position strpos
  locate instr starts_with format ascii chr field find_in_set quote quote_ident quote_literal regexp_like regexp_match
  regexp_matches regexp_replace regexp_substr regexp_split_to_array regexp_split_to_table encode decode convert_from convert_to
  hex unhex to_hex to_base64 from_base64 md5 sha1 sha2 sha256 crc32 uuid gen_random_uuid uuidv4 uuidv7 bin_to_uuid uuid_to_bin
  to_tsvector to_tsquery plainto_tsquery phraseto_tsquery websearch_to_tsquery ts_rank ts_rank_cd ts_headline setweight
  similarity unaccent
  now clock_timestamp statement_timestamp transaction_timestamp current_timestamp current_date current_time localtimestamp
  curdate curtime sysdate utc_timestamp utc_date unix_timestamp from_unixtime date time year quarter month week day hour minute
  second dayofweek dayofmonth dayofyear weekday yearweek last_day extract age date_part date_trunc date_bin date_add date_sub
  adddate subdate datediff timediff timestampadd timestampdiff date_format time_format str_to_date convert_tz timezone to_char
  to_date to_number to_timestamp make_date make_interval make_timestamp daterange tsrange tstzrange int4range int8range numrange
  unnest generate_series generate_subscripts cardinality array_length array_lower array_upper array_position array_append
  array_prepend array_cat array_remove array_to_string string_to_array array_to_json row_to_json to_json to_jsonb
  json json_agg jsonb_agg json_object_agg jsonb_object_agg json_build_object jsonb_build_object json_build_array
  jsonb_build_array json_array_elements jsonb_array_elements json_array_elements_text jsonb_array_elements_text
  json_array_length jsonb_array_length json_each jsonb_each json_each_text jsonb_each_text json_extract_path jsonb_extract_path
  json_extract_path_text jsonb_extract_path_text json_object_keys jsonb_object_keys json_typeof jsonb_typeof json_strip_nulls
  jsonb_strip_nulls json_to_record jsonb_to_record json_to_recordset jsonb_to_recordset json_populate_record
  jsonb_populate_record json_populate_recordset jsonb_populate_recordset jsonb_set jsonb_exists jsonb_path_exists
  jsonb_path_match jsonb_path_query jsonb_path_query_array jsonb_path_query_first json_array json_object json_arrayagg
  json_objectagg json_extract json_unquote json_quote json_value json_query json_exists json_table json_contains
  json_contains_path json_overlaps json_search json_keys json_length json_type json_valid json_set json_merge_patch json_compact
  st_astext st_asbinary st_asgeojson st_geomfromtext st_geomfromgeojson st_setsrid st_makepoint st_distance st_dwithin
  st_contains st_within st_intersects st_x st_y point
  version database schema current_database current_schema current_schemas current_setting current_user connection_id
  pg_backend_pid pg_is_in_recovery pg_typeof to_regclass format_type`.split(/\s+/),
)

/** Whether it only reads, unless it calls a function that writes. */
export function isQuery({ verb, code }: SqlStatement): boolean {
  return QUERIES.has(verb) && !SIDE_EFFECT.test(code) && !(verb === 'with' && WRITE.test(code))
}

/** Whether it is a query without locks or unknown functions, which a rollback does not affect. */
export function isPlainRead(statement: SqlStatement): boolean {
  return isQuery(statement) && !ROW_LOCK.test(statement.code) && callsOnlyHarmless(statement)
}

export function callsOnlyHarmless(statement: SqlStatement): boolean {
  const { code } = statement
  const { calls } = /\bwith\b/i.test(code) ? statement.with(code.replace(CTE_COLUMNS, 'as ')) : statement
  return calls.every((name) => HARMLESS.has(name))
}
