// Package ackdefault decides what an append waits for if nobody has said otherwise: a row is
// acknowledged once it is in two places, if the deployment has two.
//
// The function decide holds the rule. These apply it:
//
//	a new deployment               Initialize    mirroring and the minimum
//	a writer starts                StartWriter   mirroring only, so that a roll can still be undone
//	an upgrade, rebuild or restore Plan, Apply   mirroring and the minimum
//
// None of them overrides an operator's choice, which is journaled and survives a rebuild.
package ackdefault
