#pragma once

#include <string>

#include "base/status.h"
#include "cmd/client_session.h"
#include "cmd/doctor/rules.h"

// Takes the measurements of `rutile doctor` and applies the rules to them.
namespace rutile::cmd::doctor {

// The check of the finding that says that no node of the cluster responds.
inline constexpr char kConnectionCheck[] = "connection";

// Examines this machine for a node with the data directory `data`, which need not exist yet.
Result<Findings> ExamineMachine(const std::string& data);
// Examines every node of the cluster. Nodes that are down or too old to report are findings. It
// fails only if the flags are invalid or the cluster rejects the credentials.
Result<Findings> ExamineCluster(ClientFlags flags);
// Examines the certificate files that the command was given, if any.
Findings ExamineCertificates(const client::TlsFiles& files);

}  // namespace rutile::cmd::doctor
