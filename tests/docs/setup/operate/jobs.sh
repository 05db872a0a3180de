# A node with scheduled backups.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_single n1 127.0.0.1 --external-storage /mnt/backups
write_shop_data
start_shop_backups
