# A standby whose primary has been killed. The primary returns once the standby has been promoted.
. "$REPOSITORY/tests/docs/setup/operate/standby.sh"
export RUTILE_CREDENTIALS=standby/users/admin/credentials.toml
rutile standby start --primary 10.0.0.1:20160
until rutile job list | grep follows; do sleep 1; done
kill_secured cluster
(
  set +e
  until echo 'get orders/4' | rutile txn | grep -x open; do sleep 1; done
  start_secured cluster
) >> repair.log 2>&1 &
unset RUTILE_CREDENTIALS
