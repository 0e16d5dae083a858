package main

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore/doctor"
)

func TestUncheckedSettingClaimsNoHarm(t *testing.T) {
	var out strings.Builder
	a := &app{streams: streams{out: &out}}
	a.printOdd([]doctor.Result{{Check: "lifecycle-expiry", Outcome: doctor.Failed, Proves: "no rule expires objects", Breaks: "objects are deleted"}})
	got := result{out: out.String()}
	got.want(t, exitOK, "could not be checked", "no rule expires objects")
	got.lacks(t, "are deleted")
}
