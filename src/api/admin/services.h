#pragma once

#include <memory>

#include "client/routing/region_admin_client.h"
#include "node/node.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// The services for Rutile's own tools and nodes. The node or placement that a function gets must
// outlive the server.

// Registers the calls that Rutile's own tools make to a node: its status as JSON (see
// docs/reference/status.md), its routing table, and membership changes, splits and leader
// transfers of the regions that it leads.
void RegisterNodeCalls(node::Node& node, Methods* methods);

// Registers the calls with which nodes join the cluster, and with which operators list nodes and
// change their state.
void RegisterMembershipCalls(node::Node& node, Methods* methods);

// Registers the calls that read and change the cluster's users and roles.
void RegisterAccessCalls(node::Node& node, Methods* methods);

// Registers the calls that read and change the limits of users and keyspaces.
void RegisterLimitCalls(node::Node& node, Methods* methods);

// Registers the calls that `rutile backup` makes to a node (see proto/rutile/backup.proto).
void RegisterBackupCalls(node::Node& node, Methods* methods);

// Registers the calls with which backups save and restore users, settings and rules.
void RegisterStateCalls(node::Node& node, Methods* methods);

// Registers the calls that change jobs and fences (see proto/rutile/jobs.proto).
void RegisterJobCalls(node::Node& node, Methods* methods);

// Registers the calls that compare replicas (see proto/rutile/consistency.proto).
void RegisterConsistencyCalls(node::Node& node, Methods* methods);

// Registers the PD calls with which clients split and scatter regions before a bulk import. Any
// placement member can serve them, because it reaches the regions as a client does.
void RegisterSplitCalls(placement::Placement& placement,
                        const std::shared_ptr<client::RegionAdminClient>& regions,
                        Methods* methods);

}  // namespace rutile::rpc
