package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/testport"
)

// listedUsers is a server with tokens, and its superuser's Kafka client.
type listedUsers struct {
	url   string
	keys  *keyring
	admin *kgo.Client
}

func startListedUsers(t *testing.T) listedUsers {
	t.Helper()
	keys := newKeyring(t, "root append,read,admin", "viewer view", "operator read,admin")
	address := testport.Address(t)
	up := startUp(t, t.TempDir(), "--shards", "1", "--token-file", keys.file, "--kafka", address)
	admin, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(saslplain.Auth{User: "root", Pass: keys.tokens["root"]}.AsMechanism()))
	stopOnError(t, err)
	t.Cleanup(admin.Close)
	return listedUsers{url: up.url, keys: keys, admin: admin}
}

// add creates a user who may read some topics.
func (s listedUsers) add(t *testing.T, user string, topics int) {
	t.Helper()
	credentials := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: user, Mechanism: 1, Iterations: 8192, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)},
	}}
	altered, err := credentials.RequestWith(t.Context(), s.admin)
	stopOnError(t, err)
	stopOnError(t, kerr.ErrorForCode(altered.Results[0].ErrorCode))
	var acls kmsg.CreateACLsRequest
	for i := range topics {
		acls.Creations = append(acls.Creations, kmsg.CreateACLsRequestCreation{
			Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: fmt.Sprint(user, "-", i),
		})
	}
	created, err := acls.RequestWith(t.Context(), s.admin)
	stopOnError(t, err)
	stopOnError(t, kerr.ErrorForCode(created.Results[0].ErrorCode))
}

func (s listedUsers) get(t *testing.T, path, tokenName string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+path, nil)
	stopOnError(t, err)
	request.Header.Set("Authorization", "Bearer "+s.keys.tokens[tokenName])
	response, err := http.DefaultClient.Do(request)
	stopOnError(t, err)
	body, err := io.ReadAll(response.Body)
	stopOnError(t, err)
	stopOnError(t, response.Body.Close())
	return strings.TrimSpace(string(body))
}

func TestOnlyTheSuperuserSeesUsersInEvents(t *testing.T) {
	t.Parallel()
	s := startListedUsers(t)
	s.add(t, "billing", 1)
	for name, seesNames := range map[string]bool{"root": true, "viewer": false, "operator": false} {
		events := s.get(t, "/v1/events", name)
		if !strings.Contains(events, "acl-create") || strings.Contains(events, "billing") != seesNames {
			t.Errorf("%s got %s", name, events)
		}
	}
}

func TestOnlyTheSuperuserListsUsersOverHTTP(t *testing.T) {
	t.Parallel()
	s := startListedUsers(t)
	s.add(t, "app", 1)
	for _, name := range []string{"viewer", "operator"} {
		if status, code := answered(t, http.DefaultClient, http.MethodGet, s.url+"/v1/users", s.keys.tokens[name]); status != http.StatusForbidden {
			t.Errorf("%s got %d %s", name, status, code)
		}
	}
	// Comparing the whole response shows that it has no key or salt.
	const want = `{"enabled":true,"suspended":false,"users":[{"name":"app","iterations":{"SCRAM-SHA-256":8192}}],"acls":[{"principal":"User:app",` +
		`"permission":"Allow","operation":"Read","resource_type":"Topic","pattern_type":"Literal","resource_name":"app-0","host":"*"}]}`
	if got := s.get(t, "/v1/users", "root"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestConsoleListsUsersAndACLs(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	s := startListedUsers(t)
	tab.Open(s.url + "/#users")
	tab.Submit("token", s.keys.tokens["operator"])
	tab.See("Only the superuser")
	tab.Click("Sign out")
	tab.Submit("token", s.keys.tokens["root"])
	tab.See("No SCRAM users.")

	s.add(t, "<u>eve</u>\u202e", 1)
	s.add(t, "app", 2)
	s.add(t, "app2", 9997)
	tab.Click("ACLs")
	seeMatch(tab, `1–50 of 10,000.*User:<u>eve</u>\\u202e Allow Read Topic Literal <u>eve</u>\\u202e-0 \*`)
	tab.Click("Next page")
	tab.See("51–100 of 10,000")
	tab.Until(`document.querySelectorAll("tbody tr").length === 50`)
	tab.Click("SCRAM users")
	seeMatch(tab, `<u>eve</u>\\u202e 8,192 iterations – app 8,192`)
	tab.Click("app")
	tab.See("app-0", "app-1")
	tab.Until(`document.querySelectorAll("tbody tr").length === 2`)

	front := newRoundRobin(t, startUp(t, t.TempDir(), "--shards", "1").url)
	tab.Open(front.url + "/#users")
	tab.See("--token-file")
	front.respondWith("/v1/users", `{"enabled":true,"suspended":true,"users":[],"acls":[]}`)
	tab.Open(front.url + "/#users?tab=acls")
	tab.See("strandline retention confirm", "No ACLs")
}
