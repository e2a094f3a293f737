"""Transactions over two PostgreSQL databases, without a Concordat library: `python3 transfer.py 5` makes five transfers."""
import contextlib, http.client, json, logging, os, random, sys, time, urllib.error, urllib.request
import psycopg


class Concordat:
    def __init__(self, urls, token):
        self.urls = [url.rstrip('/') for url in urls]
        self.headers = {'authorization': f'Bearer {token}'} if token else {}

    def post(self, path, body):
        """Asks one coordinator after another until one answers. Repeats are harmless: the txid stays the same."""
        for _ in range(60):
            for url in self.urls:
                headers = {'content-type': 'application/json', **self.headers}
                request = urllib.request.Request(url + path, json.dumps(body).encode(), headers)
                answer = {'outcome': 'unknown', 'retryable': True, 'message': 'no reason given'}
                try:
                    try:
                        with urllib.request.urlopen(request, timeout=40) as reply: return json.load(reply)
                    except urllib.error.HTTPError as refusal: answer.update(json.load(refusal))
                # No answer, half of one, or the error page of a proxy.
                except (OSError, ValueError, http.client.HTTPException) as error: answer['message'] = str(error)
                if answer['outcome'] != 'unknown' or not answer['retryable']: return answer
                logging.warning('%s: %s', url, answer['message'])
            time.sleep(0.5)
        return answer

    def transaction(self, databases, work):
        """`databases`: autocommit connections, by the names that the coordinators know."""
        tx = self.post('/v1/transactions', {'participants': list(databases)})
        if 'txid' not in tx: raise RuntimeError(tx['message'])
        path, body = f"/v1/transactions/{tx['txid']}", {'branches': tx['branches']}
        run = lambda step: [databases[b['participant']].execute(sql) for b in tx['branches'] for sql in b[step]]
        try:
            run('begin')
            work(tx['txid'])
            run('prepare')
        except BaseException:
            for connection in databases.values():
                with contextlib.suppress(psycopg.Error): connection.execute('rollback')
            self.post(path + '/abort', body)
            raise
        # The outcome is 'committed', 'aborted', or 'unknown' if no coordinator answered.
        return {'txid': tx['txid'], **self.post(path + '/commit', body)}


if __name__ == '__main__':
    concordat = Concordat(os.environ['CONCORDAT_URLS'].split(','), os.environ.get('CONCORDAT_TOKEN'))
    north, south = (psycopg.connect(os.environ[name], autocommit=True) for name in ('NORTH_URL', 'SOUTH_URL'))

    def transfer(txid):
        amount, account = random.randint(1, 100), random.randrange(64)
        for connection, change in ((north, -amount), (south, amount)):
            connection.execute('insert into transfers values (%s)', [txid])
            connection.execute('update accounts set balance = balance + %s where id = %s', [change, account])

    for _ in range(int(sys.argv[1])):
        end = concordat.transaction({'north': north, 'south': south}, transfer)
        print(end['txid'], end['outcome'], flush=True)
