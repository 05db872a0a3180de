. "$REPOSITORY/tests/docs/setup/cluster.sh"
start_cluster
