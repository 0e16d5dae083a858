// Package lostrows has the rules for slots that stay in the bucket after their chain's cursors have
// passed them. Auditors do not delete those slots, and fsck does not call them leaked.
//
// A kept slot is one that cannot be compacted or deleted. It has a trim-check of its own, whose ID is
// the slot's key. While that marker exists, the slot keeps its object, refs, row and settle marker,
// and the chain's trim-check skips it. The object stays as it is, in case the diagnosis was wrong.
//
// A slot also stays while it may hold rows that a rebuild did not find, until an operator accepts
// that rebuild's Finding.
package lostrows
