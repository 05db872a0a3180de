. "$REPOSITORY/tests/docs/setup/cluster.sh"
start_secured_cluster
rutile cert issue cluster batch --prefix batch/
