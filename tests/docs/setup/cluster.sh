# Sourced by the setup scripts of pages that manage several machines. It creates the machines 10.0.0.1 to 10.0.0.6, on which
# the Debian package seems to be installed, and puts the stand-ins in machine/ on the PATH. The nodes are real processes.
#
# The machines share the page's loopback interface. Each has its own /etc/rutile, /var/lib/rutile, home directory and binary.

export MACHINES="$PWD/machines"
PATH=$REPOSITORY/tests/docs/setup/machine:$PATH

for host in 10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5 10.0.0.6; do
  PATH=$PATH:/usr/sbin ip address add $host/32 dev lo
  machine=$MACHINES/$host
  mkdir -p "$machine/bin" "$machine/home"
  # ssh mounts these two directories over the real ones, whose other entries stay reachable through links.
  for directory in etc var/lib; do
    mkdir -p "$MACHINES/real/$directory" "$machine/$directory/rutile"
    find /$directory -mindepth 1 -maxdepth 1 ! -name rutile ! -name passwd ! -name group -printf "$MACHINES/real/$directory/%f\0" |
      xargs -0r ln -s -t "$machine/$directory"
  done
  # The page's user namespace has only one user, so the service's user is another name for it.
  printf '%s:x:0:0::/:/bin/sh\n' root rutile >"$machine/etc/passwd"
  printf '%s:x:0:\n' root rutile >"$machine/etc/group"
  cp "$REPOSITORY/packaging/rutile.toml" "$machine/etc/rutile"
  ln -s "$(realpath "$(command -v rutile)")" "$machine/bin/rutile"
done

# A cluster is healthy slightly before all of its voters are known to work.
await_cluster() {
  rutile status --wait 4m
  until rutile status | grep 'survives the loss of any one node'; do sleep 1; done
}

# start_cluster [LINE...]: starts n1 to n3 on the first three machines, with these further lines in their configuration files.
start_cluster() {
  for n in 1 2 3; do
    printf '%s\n' "name = \"n$n\"" 'data = "/var/lib/rutile"' "status-listen = \"10.0.0.$n:20180\"" \
      'cluster = "n1=10.0.0.1:20160,n2=10.0.0.2:20160,n3=10.0.0.3:20160"' "$@" >"$MACHINES/10.0.0.$n/etc/rutile/rutile.toml"
    ssh 10.0.0.$n systemctl start rutile
  done
  export RUTILE_ENDPOINTS=10.0.0.1:20160,10.0.0.2:20160,10.0.0.3:20160
  await_cluster
}

# Starts the same nodes as docs/operate/secure.md does.
start_secured_cluster() {
  rutile init cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  sed -i 's|^data = .*|data = "/var/lib/rutile"|' cluster/nodes/*/rutile.toml
  for n in 1 2 3; do
    scp cluster/nodes/n$n/* 10.0.0.$n:/etc/rutile/
    ssh 10.0.0.$n systemctl start rutile
  done
  export RUTILE_CREDENTIALS="$PWD/cluster/users/admin/credentials.toml"
  await_cluster
}
