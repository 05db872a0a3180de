# All machines begin with the last release, including the operator's own.
ln -s "$(command -v rutile)" rutile-new.deb
ln -s "$LAST_RELEASE" rutile-old.deb
export MACHINE="$PWD/operator"
mkdir -p "$MACHINE/bin"
ln -s "$LAST_RELEASE" "$MACHINE/bin/rutile"
PATH=$MACHINE/bin:$PATH

. "$REPOSITORY/tests/docs/setup/cluster.sh"
start_cluster
rutile put greeting hello
# A new cluster takes a moment to reach the highest version of its nodes.
until ./rutile-new.deb upgrade show | grep '^cluster version 7'; do sleep 1; done
