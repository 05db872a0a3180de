# shellcheck shell=sh
# The clusters and the data of the pages about backups, standbys and migrations. Their example is an application named shop,
# which has transactional keys under orders/ and raw keys under session/.

# Gives this network namespace another address, which stands for a machine.
add_machine() { PATH=$PATH:/usr/sbin ip address replace "$1/32" dev lo; }

# Provides an empty /mnt/backups, by covering /mnt in this mount namespace. The test's own files stay visible if they are there.
mount_backups() {
  cover=$(mktemp -d -p .)
  mount -t tmpfs none "$cover"
  mkdir "$cover/backups"
  binary=$(command -v rutile)
  for directory in "$REPOSITORY" "$PWD" "${binary%/*}" "$(dirname "$(realpath "$binary")")"; do
    [ "$directory" != "${directory#/mnt/}" ] || continue
    mkdir -p "$cover/${directory#/mnt/}"
    mount --bind "$directory" "$cover/${directory#/mnt/}"
  done
  mount --move "$cover" /mnt
}

# start_single NAME HOST [FLAG...] starts a cluster of one node, without TLS.
start_single() (
  name=$1 host=$2
  shift 2
  add_machine "$host"
  rutile serve --name "$name" --data "$name" --cluster "$name=$host:20160" "$@" >> "$name.log" 2>&1 &
  rutile status --wait 4m --endpoint "$host:20160"
)

# start_secured DIR starts the nodes that `rutile init` has written to DIR.
start_secured() (
  for node in "$1"/nodes/*; do
    add_machine "$(sed -n 's/^status-listen = "\(.*\):.*/\1/p' "$node/rutile.toml")"
    rutile serve --config "$node/rutile.toml" >> "${node##*/}.log" 2>&1 &
  done
  rutile status --wait 4m --credentials "$1/users/admin/credentials.toml"
)

# kill_secured DIR kills those nodes.
kill_secured() {
  for lock in "$1"/nodes/*/data/LOCK; do kill -9 "$(cat "$lock")"; done
}

# Starts the cluster of docs/operate/secure.md with the shop's user and data, and points the shell at it.
start_shop_cluster() {
  rutile init cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 "$@"
  start_secured cluster
  export RUTILE_CREDENTIALS=cluster/users/admin/credentials.toml
  rutile cert issue cluster shop --prefix orders/
  write_shop_data
}

# The arguments of this function and the next select the cluster.
write_shop_data() {
  printf '%s\n' begin 'put orders/1 paid' 'put orders/2 shipped' 'put orders/3 open' commit | rutile txn --timeout 1m "$@"
  rutile put session/alice cart --timeout 1m "$@"
}

# Changes one order, deletes one and adds one, as a faulty release of the shop might.
damage_orders() {
  printf '%s\n' begin 'put orders/1 void' 'delete orders/2' 'put orders/4 void' commit | rutile txn --timeout 1m "$@"
}

# Prints the time of a new timestamp, in seconds. The cluster's time can differ from the machine's.
cluster_seconds() {
  timestamp=$(printf '%s\n' begin commit | rutile txn --timeout 1m | sed -n 's/^begun at \([0-9]*\).*/\1/p')
  echo $(((timestamp >> 18) / 1000))
}

# Prints a time that lies after all earlier writes and before all later ones.
mark_time() (
  mark=$(($(cluster_seconds) + 1))
  until [ "$(cluster_seconds)" -gt $mark ]; do sleep 0.5; done
  date -u -d @$mark +%FT%TZ
)

# Turns raw history on, and waits until every region has it. A backup that is made earlier would be followed by a gap.
start_raw_history() {
  rutile config set raw-history true
  until rutile watch --all --since "$(date -u +%FT%T.%3NZ)" --until now; do sleep 0.5; done
}

# Schedules backups, and waits for the first. With short segments, the status shows their progress every second and not every minute.
start_shop_backups() {
  start_raw_history
  rutile backup schedule /mnt/backups/shop --segment 1s
  await_restorable
}

# Waits until the scheduled backups can restore all writes so far.
await_restorable() (
  needed=$(mark_time)
  until rutile status | awk -v needed="$needed" '/^restore: +any time/ && $7 > needed {found = 1} END {exit !found}'; do sleep 1; done
)

# Puts a stand-in for systemctl on the PATH, whose only unit is the shop. While it runs, the shop keeps changing orders/3 in the
# cluster at $1. Stopping it waits for its last write, which restores the order.
start_shop_service() {
  mkdir .bin
  cat > .bin/systemctl <<END
#!/bin/sh
[ "\$*" = 'stop shop' ] || exit 2
touch '$PWD/.shop-stops'
until [ -e '$PWD/.shop-stopped' ]; do sleep 0.1; done
END
  chmod +x .bin/systemctl
  PATH=$PWD/.bin:$PATH
  (
    set +e
    until [ -e .shop-stops ]; do
      echo "put orders/3 $(date +%s%N)" | rutile txn --endpoint "$1"
      sleep 0.5
    done
    echo 'put orders/3 open' | rutile txn --endpoint "$1" --timeout 1m
    touch .shop-stopped
  ) >> shop.log 2>&1 &
}
