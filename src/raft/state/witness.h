#pragma once

#include "raft/types.h"

namespace rutile::raft {

// A witness is a voter that stores which entries exist, but not their payloads. Two full voters and
// a witness survive the loss of any one of them at two thirds of the cost.
//
// An (index, term) must name the same entry on every peer, so an entry without its payload has a
// type of its own. Stripped entries exist only in a witness's log and in appends to it. They never
// leave it, because a witness never leads and serves nothing; conf_change.cc refuses to turn a
// witness into a full peer or the reverse. Votes and appends compare only (index, term), so for
// them a witness is as good as any voter. Replicator limits what a witness is sent.
//
// Witnesses are a minority of every quorum (Configuration::IsValid()), so at least one full voter
// has each committed entry. If only one has it and that voter is lost, the witness refuses to vote
// for a shorter log, and the group stops rather than lose the entry.

// Replaces the kNormal entries of `slice` with kStripped ones. The core reads entries of the other
// types itself, so they keep their payloads.
void StripData(LogSlice& slice);

// Converts a received slice to the form that the peer stores. Returns false if the peer is not a
// witness and the slice lacks payloads.
bool PrepareForStorage(LogSlice& slice, bool witness);

// Returns whether leadership may be transferred to `peer`. It must have the data, and must not be
// only an outgoing voter, which would soon have to step down again.
bool MayLead(const Configuration& configuration, PeerId peer);

}  // namespace rutile::raft
