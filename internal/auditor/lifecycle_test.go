package auditor_test

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

func TestLifecycleAlarmLastsAsLongAsTheRule(t *testing.T) {
	t.Parallel()
	x := audittest.New(t, memstore.Options{})
	bucket := &configured{Driver: x.Mem}
	rule := func(prefix string) objstore.Settings {
		return objstore.Settings{Expiry: []objstore.Expiration{{Rule: "tidy", Prefix: prefix, Action: "expire"}}}
	}
	var a *auditor.Auditor
	for _, step := range []struct {
		name                      string
		settings                  objstore.Settings
		restart                   bool
		expiring, alarms, cleared int
	}{
		{name: "a rule for other keys", settings: rule("exports/"), restart: true},
		{name: "a rule for all keys", settings: rule(""), expiring: 1, alarms: 1},
		{name: "the same rule", settings: rule(""), expiring: 1, alarms: 1},
		{name: "unreadable rules", settings: objstore.Settings{Unknown: map[string]error{"Expiry": objstore.ErrUnavailable}}, expiring: 1, alarms: 1},
		{name: "no rule", alarms: 1, cleared: 1},
		{name: "no rule after a restart", restart: true, alarms: 1, cleared: 1},
		{name: "a new rule", settings: rule("pack/"), expiring: 1, alarms: 2, cleared: 1},
		{name: "removed during a restart", restart: true, alarms: 2, cleared: 2},
	} {
		bucket.settings.Store(&step.settings)
		if step.restart {
			a = x.AuditorOn("a", auditor.Config{AcceptVersioned: true}, x.Open(bucket), x.DB)
		}
		x.Clock.Advance(11 * time.Minute)
		sum, err := a.Once(x.Ctx(), auditor.OnceOptions{})
		x.Must(err)
		alarms, cleared := len(x.Audited("lifecycle")), len(x.Audited("lifecycle-cleared"))
		if sum.Expiring != step.expiring || alarms != step.alarms || cleared != step.cleared {
			t.Errorf("%s: %d expiring buckets, %d alarms, %d cleared", step.name, sum.Expiring, alarms, cleared)
		}
	}
}

func TestDefectAlarmLastsUntilTheStoreIsUpgraded(t *testing.T) {
	t.Parallel()
	x := audittest.New(t, memstore.Options{})
	bucket := &configured{Driver: x.Mem}
	for _, step := range []struct {
		name     string
		settings objstore.Settings
		cleared  int
	}{
		{name: "a defect", settings: objstore.Settings{Defect: "it loses objects", Unknown: map[string]error{"Expiry": objstore.ErrDenied}}},
		{name: "an outage", settings: objstore.Settings{Unknown: map[string]error{"Defect": objstore.ErrUnavailable}}},
		{name: "upgraded", cleared: 1},
		{name: "later", cleared: 1},
	} {
		bucket.settings.Store(&step.settings)
		x.Clock.Advance(11 * time.Minute)
		_, err := x.AuditorOn("a", auditor.Config{}, x.Open(bucket), x.DB).Once(x.Ctx(), auditor.OnceOptions{})
		x.Must(err)
		if alarms, cleared := len(x.Audited("store-defect")), len(x.Audited("store-defect-cleared")); alarms != 1 || cleared != step.cleared {
			t.Errorf("%s: %d alarms, %d cleared", step.name, alarms, cleared)
		}
	}
}
