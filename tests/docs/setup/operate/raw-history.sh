# An empty node.
. "$REPOSITORY/tests/docs/setup/shop.sh"
start_single n1 127.0.0.1
