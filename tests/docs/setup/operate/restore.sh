# A secured cluster that was lost with an order that only its log backup has, and an empty cluster with the same CA.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_shop_cluster --external-storage /mnt/backups
start_shop_backups
echo 'put orders/4 open' | rutile txn --timeout 1m
await_restorable
kill_secured cluster
unset RUTILE_CREDENTIALS
eval "$(sed -n '/^ *rutile init /,/[^\\]$/p' "$REPOSITORY/docs/operate/restore.md")"
start_secured new
# A new cluster stores its first administrator a few seconds after its start. Until then, a restore would list that user too.
while rutile backup restore /mnt/backups/shop --dry-run --credentials new/users/admin/credentials.toml 2>&1 | grep 'user admin'; do
  sleep 1
done
