package azurestore

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
)

const accountID = "/subscriptions/1234/resourceGroups/group/providers/Microsoft.Storage/storageAccounts/acme"

// policyWith has the shape of the response in Microsoft's "Management Policies - Get".
func policyWith(action, prefixes string) string {
	return fmt.Sprintf(`{"name":"DefaultManagementPolicy","type":"Microsoft.Storage/storageAccounts/managementPolicies",
		"properties":{"policy":{"rules":[{"enabled":true,"name":"old","type":"Lifecycle","definition":{
			"filters":{"blobTypes":["blockBlob"],"prefixMatch":[%s]},
			"actions":{"baseBlob":{%q:{"daysAfterModificationGreaterThan":30}},"snapshot":{"delete":{"daysAfterCreationGreaterThan":30}}}
		}}]}}}`, prefixes, action)
}

func TestLifecycleRules(t *testing.T) {
	deleteAll := policyWith("delete", "")
	for _, c := range []struct{ policy, found string }{
		{deleteAll, "[{old  expire  false}]"},
		{policyWith("tierToArchive", `"other","lo"`), "[{old  transition  false}]"},
		{policyWith("delete", `"logs/tier/seg/"`), "[{old seg/ expire  false}]"},
		{policyWith("delete", `"logs/tier2","logs2","tier/"`), "[]"},
		{strings.Replace(deleteAll, `"blobTypes"`, `"blobIndexMatch":[{"name":"temp","op":"==","value":"yes"}],"blobTypes"`, 1), "[{old  expire  true}]"},
		{policyWith("tierToCold", ""), "[]"},
		{strings.Replace(deleteAll, "true", "false", 1), "[]"},
		{strings.Replace(deleteAll, `"enabled":true,`, "", 1), "[{old  expire  false}]"},
		{strings.Replace(deleteAll, "blockBlob", "appendBlob", 1), "[]"},
	} {
		rules, err := parsePolicy(http.StatusOK, []byte(c.policy))
		want(t, err, nil)
		if got := fmt.Sprint(rules[0].expiryUnder("logs/tier/")); got != c.found {
			t.Errorf("found %s, want %s in %s", got, c.found, c.policy)
		}
	}
}

// managed returns a driver whose request for the policy gets this response.
func managed(t *testing.T, status int, body string) *Driver {
	url, _ := withIdentity(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == accountID+"/managementPolicies/default" && r.URL.Query().Has("api-version") {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
			return
		}
		w.Header().Set("x-ms-request-id", "1")
		fmt.Fprint(w, "<StorageServiceProperties/>")
	})
	want(t, os.WriteFile(os.Getenv(envTokenFile), []byte(secret), 0o600), nil)
	return dialed(t, url)
}

func TestDoctorReportsLifecycleRules(t *testing.T) {
	for _, c := range []struct {
		status  int
		body    string
		outcome doctor.Outcome
		detail  string
	}{
		{200, policyWith("delete", `"logs/seg/"`), doctor.Missing, `"old"`},
		{200, policyWith("delete", `"vault/"`), doctor.OK, ""},
		{404, `{"error":{"code":"ManagementPolicyNotFound"}}`, doctor.OK, ""},
		{404, `{"error":{"code":"ResourceGroupNotFound"}}`, doctor.Failed, "resource="},
		{403, `{"error":{"code":"AuthorizationFailed","message":"` + secret + `"}}`, doctor.Denied, "managementPolicies/read"},
		{200, "{}", doctor.Failed, ""},
		{404, "", doctor.Failed, ""},
	} {
		options := doctor.Options{Prefix: "doctor/", Limit: 5 * time.Minute, ReadOnly: true}
		report, err := doctor.Quick(t.Context(), managed(t, c.status, c.body), options)
		want(t, err, nil)
		got, _ := report.Find("lifecycle-expiry")
		if got.Outcome != c.outcome || !strings.Contains(got.Detail, c.detail) || strings.Contains(got.Detail, secret) {
			t.Errorf("%d %s: %+v", c.status, c.body, got)
		}
		if other, _ := report.Find("soft-delete"); other.Outcome != doctor.OK {
			t.Errorf("%d %s affects another check: %+v", c.status, c.body, other)
		}
	}
}

func TestLifecycleRulesNeedAnIdentity(t *testing.T) {
	d := managed(t, http.StatusOK, policyWith("delete", ""))
	want(t, os.Remove(os.Getenv(envTokenFile)), nil)
	want(t, errOf(d.expiry(t.Context())), objstore.ErrDenied)
	clearEnvironment(t)
	t.Setenv(envSAS, "sig="+secret)
	withSAS := dialed(t, d.Name()+"&resource="+d.management.account.String())
	want(t, errOf(withSAS.expiry(t.Context())), objstore.ErrUnsupported)
}

func TestManagementLeavesTimeForTheStore(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), managementTimeout)
	defer cancel()
	if limit := managementLimit(ctx); limit > managementTimeout/4 {
		t.Errorf("it may take %v of %v", limit, managementTimeout)
	}
}

func FuzzPolicy(f *testing.F) {
	f.Add([]byte(policyWith("delete", `"logs/seg/"`)))
	f.Fuzz(func(t *testing.T, body []byte) {
		rules, err := parsePolicy(http.StatusOK, body)
		if err != nil {
			want(t, err, objstore.ErrUnavailable)
			return
		}
		if rules == nil || !json.Valid(body) {
			t.Error("accepted a response without a list of rules")
		}
		for _, rule := range rules {
			rule.expiryUnder("logs/")
		}
	})
}
