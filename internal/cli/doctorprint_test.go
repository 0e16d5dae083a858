package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/bucket/doctor"
)

func TestUncheckedSettingClaimsNoHarm(t *testing.T) {
	for _, outcome := range []doctor.Outcome{doctor.Failed, doctor.Denied} {
		var out strings.Builder
		a := &app{streams: streams{out: &out}}
		(&diagnoseCommands{a}).printOdd([]doctor.Result{{Check: "lifecycle-expiry", Outcome: outcome, Proves: "no rule expires objects", Breaks: "objects are deleted"}})
		got := result{out: out.String()}
		got.want(t, exitOK, "could not be checked", "no rule expires objects")
		got.lacks(t, "are deleted")
	}
}

func TestDeniedCheckWithoutAPermissionShowsTheStoresAdvice(t *testing.T) {
	const advice = "use an account SAS"
	if got := meaning(doctor.Result{Outcome: doctor.Denied, Detail: advice}); !strings.Contains(got, advice) {
		t.Errorf("%q omits the advice", got)
	}
}
