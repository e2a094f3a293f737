import { CLIENTS, TIMEOUT_MS } from '../journal.ts'
import type { Results } from '../results.ts'
import { MISHAP_CHANCE } from '../system/balancer.ts'
import { SAMPLE_MS } from '../system/in-doubt.ts'
import { PATIENCE_MS } from '../system/system.ts'
import { count, type Html, html } from './html.ts'

export function method({ applications, rate }: Results): Html {
  return html`<h2 id="method">Method</h2>
<p><b>The system.</b> The harness packs Concordat with <code>npm pack</code>, and installs the tarball and the two drivers in an empty project
outside of the repository. The applications import Concordat only from there. Each run has a new PostgreSQL, a new MariaDB and ${applications}
application processes with ${CLIENTS} clients each, which together begin at most ${count(rate)} calls per second. Concordat runs with
a timeout of ${TIMEOUT_MS / 1_000} s and its default settings for recovery and elections. The run with services has four database servers, a lower rate, and a
<code>keepMs</code> of 30 s.</p>
<p><b>The faults.</b> A kill is SIGKILL, and a pause is SIGSTOP. Every connection of an application or a coordinator passes through a TCP proxy in
the harness. The proxy starts most faults when it sees a PREPARE or a COMMIT, because random moments would mostly miss the commit. The next fault
comes when every replica succeeds again, or with services any replica, whether or not recovery is complete. The seed determines the faults and the random choices of the clients,
but not the timing, so no two runs are the same.</p>
<p><b>The partitions.</b> The proxy holds back all bytes and closes between two parties, in both directions or only the replies. At the end it either
delivers them late, or drops them and closes the connections. A partition is a hit only if it has stalled a connection.</p>
<p><b>The load balancers.</b> Each has a chance of ${MISHAP_CHANCE * 100}% for each of these, with every request: it drops the response, repeats the request
after its response, sends it to both replicas at once, or repeats it later. It also repeats a request whose replica has died.</p>
<p><b>The checks.</b> A client writes each call to a file before it makes the call, and the answer before it continues. After the last fault the clients
stop, and recovery has ${PATIENCE_MS / 1_000} s to end all prepared branches. The harness then reads the databases with the plain drivers, and compares
them with those files. It also lists the prepared branches every ${SAMPLE_MS} ms, and counts one as <i>in doubt</i> if two lists have it.</p>
<p><b>What counts as a pass.</b> A run is inconclusive, and the command fails, if too few calls succeeded, a kind of fault never hit a commit, a
checker had nothing to examine, a process ended by itself, or a replica made no progress for ${PATIENCE_MS / 1_000} s. A run is never repeated.</p>

<h2 id="limits">What this report does not show</h2>
<ul>
<li><b>Absence of bugs.</b> Testing samples the possible interleavings. The authors of Concordat also wrote this harness; it is not an independent audit.</li>
<li><b>Power loss and damaged disks.</b> The kernel’s cache survives every kill.</li>
<li><b>Faults below TCP.</b> The kernel still acknowledges bytes and accepts connections during a partition, so keepalives and connect timeouts never
fire. A server that is down appears to accept a connection and close it. No packet is reordered or corrupted, and no partition separates an
application from the coordinators, or a coordinator from the databases.</li>
<li><b>Several machines.</b> All processes share one clock, which never jumps. Apart from the kill of everything, faults come one at a time.</li>
<li><b>Failovers, restores and upgrades.</b> Each database is one server that restarts with its own files.</li>
<li><b>The rest of the product.</b> MongoDB, etcd, embedded coordinators, services with a fleet or their own commit logic, key-value stores, sagas, tenants, ORMs, poolers and TLS do not take part.</li>
<li><b>Performance.</b> The rate is limited, and the servers share the processors with the proxy. The latencies show the effect of faults, and are not a benchmark.</li>
</ul>
<p><code>docs/internals/testing.md</code> describes the simulator and the other tests, and <code>docs/reference/benchmarks.md</code> has the measurements.</p>`
}
