# A node with scheduled backups, whose orders were damaged after the time in $good.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_single n1 127.0.0.1 --external-storage /mnt/backups
write_shop_data
start_shop_backups
good=$(mark_time)
damage_orders
await_restorable
