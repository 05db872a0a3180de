# A single node starts again after a stop of 36 hours. libfaketime hangs with jemalloc, so the system's allocator comes first.
rutile serve >>node.log 2>&1 &
rutile status --wait 4m
# A new node raises the cluster version within seconds. Only then do timestamps follow its clock after a stop.
until rutile upgrade show | grep -E '^cluster version ([89]|[1-9][0-9])'; do sleep 1; done
rutile put greeting hello
kill $!
wait
LD_PRELOAD="$LIBFAKETIME libstdc++.so.6 libc.so.6" FAKETIME=+36h DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0 \
  rutile serve >>node.log 2>&1 &
until rutile status | grep accept-clock; do sleep 1; done
