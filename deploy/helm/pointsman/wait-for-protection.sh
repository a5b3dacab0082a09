# The startup probe with `fleet.waitForProtection`. The chart sets SERVING, REPLICAS and GRACE above this line.
#
# An upgrade starts one pod more than REPLICAS, and stops an old one only when the new one is ready. So holding the new one holds the upgrade.
# This must never hold a pod that clients need. Kubernetes does not repeat a startup probe that has passed, so a serving pod stays in the Service.
set -u
own=127.0.0.1
marks=/var/lib/pointsman

# Prints the answer of a pod to a GET, and fails unless it has status 200.
get() {
  local request='exec 3<>"/dev/tcp/$0/9902" && printf "GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n" "$1" >&3 && cat <&3' answer
  answer=$(timeout 3 bash -c "$request" "$1" "$2" 2>/dev/null) && [[ $answer == HTTP/1.?\ 200* ]] && echo "$answer"
}
pass() { touch "$marks/probe-passed"; exit 0; }
hold() { echo "$1"; exit 1; }

get "$own" /healthz >/dev/null || hold "Pointsman does not answer yet"
# The container has restarted in a pod that has served.
[[ -e $marks/probe-passed ]] && pass
# A first install, or the replacement of a lost pod. A failure of DNS also holds nobody.
mapfile -t serving < <(timeout 3 getent ahosts "$SERVING" | grep STREAM | cut -d ' ' -f 1)
(( ${#serving[@]} < REPLICAS )) && pass

# Kubernetes starts this pod while the previous one still stops. Only a verdict after that counts.
[[ -s $marks/probe-began ]] || date +%s > "$marks/probe-began"
(( $(date +%s) - $(<"$marks/probe-began") >= GRACE )) || hold "the upgrade waits $GRACE s for the previous pod to stop"

# The verdict of an old pod counts too: new settings, such as synchronous replication, protect only when all pods have them.
for pod in "$own" "${serving[@]}"; do
  metrics=$(get "$pod" /metrics) && ! grep -q '^pointsman_failover_ready{.*} 0$' <<<"$metrics" && pass
done
hold "the upgrade waits until a failover would work; run pointsman readiness in this pod, or set fleet.waitForProtection=false"
