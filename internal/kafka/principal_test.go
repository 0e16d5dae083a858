package kafka

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// aclServer has the topic t, and connections of the superuser and of a principal.
type aclServer struct {
	*testServer
	root, alice *testClient
}

func startACLServer(t testing.TB) aclServer {
	token, entry := newToken("root", "append,read,admin")
	tokens, _ := openTokens(t, entry)
	s := aclServer{testServer: startServer(t, testOptions{tokens: tokens, Options: Options{AuthTimeout: patience}})}
	s.root, s.alice = s.dialAs(t, token), s.dial(t)
	s.root.createTopic("t")
	s.root.succeed(upsertOf("alice"))
	s.alice.succeed(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	s.alice.succeed(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00alice\x00secret")})
	return s
}

func upsertOf(users ...string) *kmsg.AlterUserSCRAMCredentialsRequest {
	req, salt := &kmsg.AlterUserSCRAMCredentialsRequest{}, []byte("0123456789abcdef")
	salted := must(pbkdf2.Key(sha256.New, "secret", salt, 4096, sha256.Size))
	for _, name := range users {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: int8(acl.SHA256), Iterations: 4096, Salt: salt, SaltedPassword: salted,
		})
	}
	return req
}

func creationOf(all ...acl.Binding) *kmsg.CreateACLsRequest {
	req := &kmsg.CreateACLsRequest{Version: 3}
	for _, b := range all {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(b.Resource.Type), ResourceName: b.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
			Principal: b.Principal, Host: b.Host, Operation: kmsg.ACLOperation(b.Operation), PermissionType: kmsg.ACLPermissionType(b.Permission),
		})
	}
	return req
}

func deletionOfAllACLs() *kmsg.DeleteACLsRequest {
	return &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}
}

func (s aclServer) setACLs(all ...acl.Binding) {
	s.root.succeed(deletionOfAllACLs())
	for page := range slices.Chunk(all, 1000) {
		s.root.succeed(creationOf(page...))
	}
}

// errorCodesIn returns the distinct codes anywhere in a response, apart from codeNone.
func errorCodesIn(v reflect.Value) (codes []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		return errorCodesIn(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodesIn(v.Index(i))...)
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
			codes = append(codes, int16(code.Int()))
		}
		for i := range v.NumField() {
			codes = append(codes, errorCodesIn(v.Field(i))...)
		}
	default:
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

// wantOnlyCode checks that all errors of a response have one code, or that there are none.
func (c *testClient) wantOnlyCode(what string, req kmsg.Request, want int16) kmsg.Response {
	c.t.Helper()
	resp := roundTrip[kmsg.Response](c, req)
	got := errorCodesIn(reflect.ValueOf(resp))
	if len(got) == 0 {
		got = []int16{codeNone}
	}
	if !slices.Equal(got, []int16{want}) {
		c.t.Errorf("%s %s: got the codes %v, want %d", kmsg.NameForKey(req.Key()), what, got, want)
	}
	return resp
}

func (c *testClient) succeed(req kmsg.Request) {
	c.t.Helper()
	c.wantOnlyCode("during setup", req, codeNone)
}

// BenchmarkPrincipal reports a principal's throughput as a fraction of a token's, with 10,000 ACLs and
// 1,000 users. The two take turns, and each request has one record, so that the checks weigh most.
func BenchmarkPrincipal(b *testing.B) {
	s := startACLServer(b)
	var users []string
	for i := range 1000 {
		users = append(users, fmt.Sprint("user", i))
	}
	s.root.succeed(upsertOf(users...))
	s.setACLs(append(sitetest.UnrelatedACLs(), sitetest.Allow(acl.All, acl.Topic, "t"))...)
	batch := valueBatch(strings.Repeat("v", 1000))
	s.root.succeed(produceOf("t", -1, batch))
	s.compare(b, "fetch", func(c *testClient) bool { return len(c.fetch(fetchOf("t", 0, time.Minute)).RecordBatches) > 0 })
	s.compare(b, "produce", func(c *testClient) bool { return c.produce(produceOf("t", 1, batch)).ErrorCode == codeNone })
}

func (s aclServer) compare(b *testing.B, name string, succeeds func(*testClient) bool) {
	b.Run(name, func(b *testing.B) {
		spent, order := map[*testClient]time.Duration{}, []*testClient{s.root, s.alice, s.alice, s.root}
		for b.Loop() {
			for _, c := range order {
				began := time.Now()
				if !succeeds(c) {
					b.Fatal("the request failed")
				}
				spent[c] += time.Since(began)
			}
		}
		b.ReportMetric(float64(2*b.N)/spent[s.alice].Seconds(), "principal-requests/s")
		b.ReportMetric(spent[s.root].Seconds()/spent[s.alice].Seconds(), "principal/token")
	})
}
