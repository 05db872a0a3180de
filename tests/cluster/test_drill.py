"""A large snapshot, a crash and a scrub pass, with the features that the run has turned on."""
import harness
from drill import Drill
from harness import ClusterTest, endpoints


class SnapshotRestartScrub(ClusterTest):
    needs_disk = True

    def test_no_data_is_lost_and_no_damage_is_reported(self):
        nodes = self.serving_cluster()
        drill = Drill(harness.binary, endpoints(nodes))
        drill.snapshot()
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        drill.verify()
