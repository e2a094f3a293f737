// Features of the Linux kernel that tests of faults use. Most need root, and not every container grants them.
import { spawnSync } from 'node:child_process'
import { hasProgram, installPackages } from './debian.ts'
import type { Need, Needs } from './need.ts'

/** A Perl program that stops the ext4 file system at its argument without writing anything: EXT4_IOC_SHUTDOWN with NOLOGFLUSH. */
export const SHUTDOWN = `open(my $d, "<", $ARGV[0]) or die "$!"; my $f = pack("L", 2); defined ioctl($d, 0x8004587d, $f) or die "$!"`

/** Each probe runs in a mount namespace of its own, so it leaves no mount behind. */
function privileged(what: string, probe: string, packages: Readonly<Record<string, string>>): Need {
  return {
    what,
    isMet: () => process.getuid?.() === 0 && spawnSync('unshare', ['--mount', 'sh', '-c', probe]).status === 0,
    install() {
      const missing = Object.keys(packages).filter((program) => !hasProgram(program))
      if (missing.length > 0) installPackages(missing.map((program) => packages[program]!))
    },
    hint: 'Run the tests as root on Linux',
  }
}

export const KERNEL_NEEDS: Needs = {
  linux: { what: 'Linux', isMet: () => process.platform === 'linux', hint: 'Run the tests on Linux' },
  containers: privileged(
    'the privilege to create containers',
    'mount -t tmpfs -o size=1m tmpfs /mnt && unshare --pid --net --mount-proc --fork true',
    {},
  ),
  networks: privileged(
    'the privilege to create networks',
    'unshare --net sh -c "sysctl -qw net.ipv4.conf.all.route_localnet=1 && ip link add hub type bridge"',
    { ip: 'iproute2', sysctl: 'procps' },
  ),
  'loop-devices': privileged(
    'the privilege to mount loop devices',
    `mount -t tmpfs tmpfs /mnt && cd /mnt && mkdir m && truncate -s 8M i && mkfs.ext4 -q i && mount -o loop i m && perl -e '${SHUTDOWN}' m`,
    { 'mkfs.ext4': 'e2fsprogs' },
  ),
}
