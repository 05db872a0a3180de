# A node with data.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_single n1 127.0.0.1
write_shop_data
