package kafka

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/server/memlimit"
)

func manyACLs(version int16, n int) *kmsg.CreateACLsRequest {
	req := &kmsg.CreateACLsRequest{Version: version}
	for i := range n {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint("topic-", i/2), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: fmt.Sprintf("User:%060d", i), Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	return req
}

func TestACLRequestsRoundTrip(t *testing.T) {
	t.Parallel()
	root, rootEntry := newToken("root", "append,read,admin")
	lesser, lesserEntry := newToken("lesser", "read,admin")
	tokens, _ := openTokens(t, rootEntry, lesserEntry)
	s := startServer(t, testOptions{tokens: tokens, Options: Options{Memory: memlimit.NewPool(32 << 20)}})
	if r := roundTrip[*kmsg.CreateACLsResponse](s.dialAs(t, lesser), manyACLs(3, 1)).Results[0]; r.ErrorCode != codeClusterAuthorizationFailed {
		t.Errorf("a lesser token gets code %d", r.ErrorCode)
	}
	c := s.dialAs(t, root)
	for version, n := range map[int16]int{0: 4, 1: 4, 3: 10_000} {
		req := manyACLs(version, n+1)
		req.Creations[n].Principal = "no type"
		created := roundTrip[*kmsg.CreateACLsResponse](c, req).Results
		if created[0].ErrorCode != codeNone || created[n].ErrorCode != codeInvalidRequest {
			t.Fatalf("version %d: codes %d and %d", version, created[0].ErrorCode, created[n].ErrorCode)
		}
		all := &kmsg.DescribeACLsRequest{Version: version, ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
		if got := roundTrip[*kmsg.DescribeACLsResponse](c, all).Resources; len(got) != n/2 || len(got[0].ACLs) != 2 {
			t.Fatalf("version %d: %d resources", version, len(got))
		}
		remove := &kmsg.DeleteACLsRequest{Version: version}
		for _, in := range req.Creations[:n] {
			remove.Filters = append(remove.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: 1, ResourceName: &in.ResourceName, ResourcePatternType: 1, Principal: &in.Principal, Operation: 1, PermissionType: 1,
			})
		}
		deleted := roundTrip[*kmsg.DeleteACLsResponse](c, remove).Results
		if left := roundTrip[*kmsg.DescribeACLsResponse](c, all).Resources; len(deleted[0].MatchingACLs) != 1 || len(left) > 0 {
			t.Fatalf("version %d: the first filter deleted %+v, and %d resources remain", version, deleted[0], len(left))
		}
	}
}

func TestCredentialCodes(t *testing.T) {
	t.Parallel()
	root, entry := newToken("root", "append,read,admin")
	tokens, _ := openTokens(t, entry)
	c := startServer(t, testOptions{tokens: tokens}).dialAs(t, root)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}}}
	want, got := map[string]int16{"missing": codeResourceNotFound}, map[string]int16{}
	set := func(name string, mechanism int8, iterations int32, code int16) {
		want[name] = code
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p"),
		})
	}
	set("valid", 2, 16384, codeNone)
	set("", 1, 4096, codeUnacceptableCredential)
	set("few", 1, 4095, codeUnacceptableCredential)
	set("many", 1, 16385, codeUnacceptableCredential)
	set("unknown", 3, 4096, codeUnsupportedSASLMechanism)
	set("twice", 1, 4096, codeDuplicateResource)
	set("twice", 2, 4096, codeDuplicateResource)
	for _, r := range roundTrip[*kmsg.AlterUserSCRAMCredentialsResponse](c, req).Results {
		got[r.User] = r.ErrorCode
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	describe := &kmsg.DescribeUserSCRAMCredentialsRequest{}
	if all := roundTrip[*kmsg.DescribeUserSCRAMCredentialsResponse](c, describe).Results; len(all) != 1 || all[0].CredentialInfos[0].Iterations != 16384 {
		t.Errorf("users %+v", all)
	}
	describe.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "valid"}, {Name: "few"}, {Name: "valid"}}
	named := roundTrip[*kmsg.DescribeUserSCRAMCredentialsResponse](c, describe).Results
	if len(named) != 2 || named[0].ErrorCode != codeDuplicateResource || named[1].ErrorCode != codeResourceNotFound {
		t.Errorf("named users %+v", named)
	}
}

func FuzzMeasureACLs(f *testing.F) {
	for version := range int16(4) {
		f.Add(uint8(version), manyACLs(version, 2).AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, version uint8, body []byte) {
		req := &kmsg.DeleteACLsRequest{Version: int16(version % 4)}
		measured, plain := measureACLs(reader{rest: body}, req.Version, req.IsFlexible())
		if !plain {
			return
		}
		if decoded, err := decode(req, body); err == nil && decoded != measured {
			t.Errorf("measured %d elements, and decoded %d", measured, decoded)
		}
	})
}
