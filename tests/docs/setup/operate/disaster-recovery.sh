. "$REPOSITORY/tests/docs/setup/cluster.sh"
start_cluster
# The write needs n3 for its quorum, so it is certain to survive.
ssh 10.0.0.1 systemctl stop rutile
rutile put greeting hello --timeout 2m
ssh 10.0.0.2 'kill -9 $(cat /var/lib/rutile/LOCK); systemctl stop rutile'
