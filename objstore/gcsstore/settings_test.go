package gcsstore

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

func rule(action, condition string) string {
	return fmt.Sprintf(`"lifecycle":{"rule":[{"action":{"type":%q},"condition":{%s}}]}`, action, condition)
}

func configured(t *testing.T, setting string) *Driver {
	return scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if name := strings.Split(setting, `"`)[1]; r.URL.Path == "/storage/v1/b/logs" && !strings.Contains(r.URL.Query().Get("fields"), name) {
			t.Errorf("%s was not requested", name)
		}
		fmt.Fprintf(w, `{"kind":"storage#bucket",%s}`, setting)
	})
}

func TestDoctorReportsSettings(t *testing.T) {
	for _, c := range []struct{ setting, check, detail string }{
		{`"softDeletePolicy":{"retentionDurationSeconds":"604800"}`, "soft-delete", "--clear-soft-delete"},
		{`"softDeletePolicy":{"retentionDurationSeconds":"0"}`, "", ""},
		{`"versioning":{"enabled":true}`, "versioning", "--no-versioning"},
		{`"versioning":{"enabled":false}`, "", ""},
		{`"retentionPolicy":{"retentionPeriod":"2592000"}`, "object-lock", "30-day"},
		{`"retentionPolicy":{"retentionPeriod":"3155760000","isLocked":true}`, "object-lock", "another bucket"},
		{`"defaultEventBasedHold":true`, "object-lock", "--no-default-event-based-hold"},
		{`"objectRetention":{"mode":"Enabled"}`, "object-lock", "object retention"},
		{`"hierarchicalNamespace":{"enabled":true}`, "known-defects", "hierarchical namespace"},
		{`"hierarchicalNamespace":{"enabled":false}`, "", ""},
		{rule("Delete", `"age":30`), "lifecycle-expiry", `rule "1"`},
		{rule("Delete", `"isLive":true,"matchesPrefix":["pro"]`), "lifecycle-expiry", `under ""`},
		{rule("Delete", `"age":30,"matchesPrefix":["other/","prod/seg/"]`), "lifecycle-expiry", `"seg/"`},
		{rule("Delete", `"age":0,"matchesPrefix":["prod/_uploads@/"]`), "lifecycle-expiry", uploadsDir},
		{rule("Delete", `"age":7,"matchesPrefix":["prod/_uploads@/","production/"]`), "", ""},
		{rule("Delete", `"isLive":false`), "", ""},
		{rule("Delete", `"numNewerVersions":1`), "", ""},
		{rule("SetStorageClass", `"age":30`), "", ""},
	} {
		report, err := doctor.Quick(t.Context(), configured(t, c.setting), doctor.Options{Prefix: "meta/doctor/", ReadOnly: true, Limit: time.Minute})
		must(t, err)
		var check, detail string
		for _, r := range report.Results {
			if r.Outcome != doctor.OK && r.Outcome != doctor.Skipped {
				check, detail = check+r.Check, r.Detail
			}
		}
		if check != c.check || !strings.Contains(detail, c.detail) {
			t.Errorf("%s: got %q: %s", c.setting, check, detail)
		}
	}
}

func TestUnusedBucketIsRefusedOnlyForRulesThatMatchItsKeys(t *testing.T) {
	for condition, refused := range map[string]bool{
		`"age":30`:                              true,
		`"age":30,"matchesSuffix":[".tmp","0"]`: true,
		`"age":30,"matchesSuffix":[".tmp"]`:     false,
		`"daysSinceCustomTime":0`:               false,
		`"customTimeBefore":"2030-01-01"`:       false,
	} {
		options := doctor.Options{Prefix: "meta/doctor/", ReadOnly: true, Unused: true, Limit: time.Minute, Kept: func(_, suffix string) bool { return suffix != ".tmp" }}
		report, err := doctor.Quick(t.Context(), configured(t, rule("Delete", condition)), options)
		must(t, err)
		if got := report.Refused(); (len(got) > 0) != refused {
			t.Errorf("%s: refused for %+v", condition, got)
		}
	}
}

func TestOnlyADeleteRuleEndsUploads(t *testing.T) {
	for setting, want := range map[string]time.Duration{
		rule("Delete", `"age":7,"matchesPrefix":["prod/_uploads@/"]`):     7 * day,
		rule("Delete", `"age":7,"matchesPrefix":["prod/_uploads@/seg/"]`): 0,
		rule("AbortIncompleteMultipartUpload", `"age":7`):                 0,
	} {
		if got, err := configured(t, setting).Settings(t.Context()); err != nil || got.AbortsAfter != want {
			t.Errorf("%s: %v, %v", setting, got.AbortsAfter, err)
		}
	}
}

func TestUnreadableSettingsAreNotOff(t *testing.T) {
	got, err := scripted(t, func(w http.ResponseWriter, _ *http.Request) { gcstest.Refuse(w, 403, "forbidden", "") }).Settings(t.Context())
	must(t, err)
	for _, field := range []string{"Versioning", "ObjectLock", "SoftDelete", "Expiry", "Defect"} {
		wantKind(t, got.Unknown[field], objstore.ErrDenied)
	}
	_, err = scripted(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }).Settings(t.Context())
	wantKind(t, err, objstore.ErrUnavailable)
}
