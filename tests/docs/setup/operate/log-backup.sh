# A log backup with a gap, which a change of raw-history has caused.
. "$REPOSITORY/tests/docs/setup/shop.sh"
mount_backups
start_single n1 127.0.0.1
write_shop_data
rutile backup create /mnt/backups/shop
rutile backup archive /mnt/backups/shop --every 2s >> log-backup.log 2>&1 &
until rutile status | grep '^restore: *any time'; do sleep 1; done
rutile config set raw-history true
rutile put session/bob cart
until rutile backup list /mnt/backups/shop 2>&1 | grep 'has a gap'; do sleep 1; done
