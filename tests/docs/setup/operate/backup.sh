# A secured cluster whose running nodes get the setting of the first step.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_shop_cluster
for file in cluster/nodes/*/rutile.toml; do
  sed -n 's/^ *\(external-storage = .*\)/\1/p' "$REPOSITORY/docs/operate/backup.md" >> "$file"
done
until [ "$(rutile config show external-storage --json | grep -c /mnt/backups)" = 3 ]; do sleep 1; done
