package sim

// Rule identifies the property that a finding violates: an invariant such as "I1",
// or one of the simulator's own checks.
type Rule string

// The protocol rules and startup must hold even after a catalog rollback.
const (
	ruleRollback  Rule = "rollback"
	rulePublish   Rule = "publish"
	ruleTakeover  Rule = "takeover"
	ruleSlotTrim  Rule = "slot-trim"
	ruleCondemn   Rule = "condemn"
	ruleRetention Rule = "retention"
	ruleStart     Rule = "start"
)

// holdsAfterRollback reports whether a violation is a bug even if the catalog was rolled back.
func (r Rule) holdsAfterRollback() bool {
	switch r {
	case ruleRollback, rulePublish, ruleTakeover, ruleSlotTrim, ruleCondemn, ruleRetention, ruleStart:
		return true
	}
	return false
}

// Finding is one violation of a rule.
type Finding struct {
	Rule   Rule
	Detail string
}

func (f Finding) String() string { return string(f.Rule) + ": " + f.Detail }
