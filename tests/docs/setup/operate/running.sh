. "$REPOSITORY/tests/docs/setup/cluster.sh"
