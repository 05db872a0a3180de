data=$PWD/data
rutile serve --data "$data" >node.log 2>&1 &
rutile status --wait 4m
rutile put greeting hello
kill $!
wait
