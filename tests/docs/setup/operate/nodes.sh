. "$REPOSITORY/tests/docs/setup/cluster.sh"
start_cluster
rutile put greeting hello
