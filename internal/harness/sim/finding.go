package sim

// Rule identifies the property that a finding violates: an invariant such as "I1",
// or one of the simulator's own checks.
type Rule string

const (
	ruleRollback  Rule = "rollback"
	ruleRebuild   Rule = "rebuild"
	rulePublish   Rule = "publish"
	ruleTakeover  Rule = "takeover"
	ruleSlotTrim  Rule = "slot-trim"
	ruleCondemn   Rule = "condemn"
	ruleRetention Rule = "retention"
	ruleStart     Rule = "start"
)

// Finding is one violation of a rule.
type Finding struct {
	Rule   Rule
	Detail string
}

func (f Finding) String() string { return string(f.Rule) + ": " + f.Detail }
