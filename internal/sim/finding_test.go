package sim

import "testing"

func TestUnhealedDependsOnTheRule(t *testing.T) {
	for rule, want := range map[Rule]bool{
		ruleRollback: false, rulePublish: false, ruleTakeover: false, ruleSlotTrim: false,
		ruleCondemn: false, ruleRetention: false, ruleStart: false,
		"I1": true, "I8": true, "format": true, "referee": true, "end": true,
	} {
		r := Result{RolledBack: true, Findings: []Finding{{"I2", "start"}, {rule, "any text"}}}
		if got := r.Unhealed(); got != want {
			t.Errorf("%s: Unhealed() = %t, want %t", rule, got, want)
		}
		if r.RolledBack = false; r.Unhealed() {
			t.Errorf("%s is tolerated without a rollback", rule)
		}
	}
}
