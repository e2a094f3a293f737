// Describes searches and their expected results. Names are those of a model's options.pml, in kebab case.

export function holds(name, scenario, properties) {
  return { kind: 'design', name, scenario, properties, expected: 'holds', isQuick: true }
}

export function fails(kind, name, scenario, property) {
  return { kind, name, scenario, properties: [property], expected: 'violated', isQuick: true }
}

/** One search for each property. The first property is the one that the rule serves directly; only its search is quick. */
export function variant(name, scenario, first, ...others) {
  const search = (property) => ({ ...fails('variant', name, scenario, property), variant: name })
  return [search(first), ...others.map(search).map(long)]
}

export function long(check) {
  return { ...check, isQuick: false }
}
