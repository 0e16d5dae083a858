// Package acklevel stores a deployment's minimum acknowledgement level, and decides its default.
//
// The minimum is in two state records. One is journaled, and survives a rebuild. Writers receive the
// other with each poll of the witness, and raise every append to it. Neither exists for Local.
//
// By default, a row is acknowledged once it is in two places, if the deployment has two.
// The function decide holds that rule. These apply it:
//
//	a new deployment               Initialize    mirroring and the minimum
//	a writer starts                StartWriter   mirroring only, so that a roll can still be undone
//	an upgrade, rebuild or restore Plan, Apply   mirroring and the minimum
//
// None of them overrides an operator's choice, which is journaled and survives a rebuild.
package acklevel
