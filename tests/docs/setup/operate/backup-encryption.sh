# A node with data, which may write to /mnt/backups.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_single n1 127.0.0.1 --external-storage /mnt/backups
write_shop_data
start_raw_history
