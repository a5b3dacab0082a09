cp "$(command -v systemctl)" /usr/bin/systemctl.real
for name in systemctl deb-systemd-invoke; do install /mnt/systemd.sh "$(command -v $name)"; done
mkdir -p /run/systemd/system
runs() { [ -e /run/service.pid ] && readlink "/proc/$(cat /run/service.pid)/exe"; }
# `sh -e` ignores a failing `! runs` itself.
stopped() { ! runs; }
ready() {
    for _ in $(seq 200); do if pointsman status --ready; then return; else sleep 0.05; fi; done
    cat /run/service.log
    return 1
}
# Notes something that only the state file knows after a restart.
history() { pointsman status --json | grep -o '"at_ms": *[0-9]*'; }

: without a configuration the package installs and nothing starts
dpkg -i /mnt/old.deb
pointsman --version
test -s /usr/share/man/man1/pointsman.1.gz
test -s /usr/share/bash-completion/completions/pointsman
test "$(stat -c %U /var/lib/pointsman)" = pointsman
test -L /etc/systemd/system/multi-user.target.wants/pointsman.service
stopped

: the demo needs nothing but the program
# A checkout under /tmp or on another file system is not in this copy.
if [ -d "$(cat /mnt/checkout)" ]; then mount -t tmpfs tmpfs "$(cat /mnt/checkout)"; fi
(cd / && pointsman demo --headless) &
demo=$!

: with a configuration it starts
for port in 19092 19093; do
    # It listens before it goes to the background.
    perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(Listen => 9, LocalAddr => "127.0.0.1:$ARGV[0]") or die; exit if fork; 1 while $s->accept' $port
done
install -o pointsman -m 0640 /mnt/pointsman.yaml /etc/pointsman/
pointsman check
systemctl start pointsman.service
ready
# Either cluster may have answered first.
pointsman switch --to a || true
pointsman switch --to b
state=$(ls /var/lib/pointsman/pointsman-*.json)
moved=$(history)
before=$(cat /run/service.pid)
systemctl reload pointsman.service

: an upgrade starts the new version with the state of the old one
dpkg -i /mnt/new.deb
ready
test "$(cat /run/service.pid)" != "$before"
test "$(history)" = "$moved"
test -e /etc/pointsman/pointsman.yaml
wait "$demo"

: it goes, and its state only when it is purged
dpkg -r pointsman
stopped
test ! -e /usr/bin/pointsman
test -e "$state"
dpkg -P pointsman
test ! -e /var/lib/pointsman
test ! -e /etc/systemd/system/multi-user.target.wants/pointsman.service
