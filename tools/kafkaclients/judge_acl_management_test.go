package kafkaclients

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type aclFilter = kmsg.DeleteACLsRequestFilter

var everyACL = aclFilter{
	ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
	Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
}

func filterFor(b binding) aclFilter {
	return aclFilter{
		ResourceType: b.ResourceType, ResourceName: &b.ResourceName, ResourcePatternType: b.ResourcePatternType,
		Principal: &b.Principal, Host: &b.Host, Operation: b.Operation, PermissionType: b.PermissionType,
	}
}

func (s *session) describeACLs(version int16, f aclFilter) {
	s.send(&kmsg.DescribeACLsRequest{
		Version: version, ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
		Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
	})
}

// describeUsers never sends a null list, because Kafka does not reply when it refuses one.
func (s *session) describeUsers(version int16, names ...string) {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{Version: version, Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
	for _, name := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	s.send(req)
}

func (s *session) replaceACLs(acls ...binding) {
	s.send(&kmsg.DeleteACLsRequest{Version: 3, Filters: []aclFilter{everyACL}})
	s.send(&kmsg.CreateACLsRequest{Version: 3, Creations: acls})
	s.awaitChanges()
}

// permanentUser keeps both mechanisms in use. When Kafka deletes the last credential of a mechanism,
// its listing can lose another that it stores at the same time.
const permanentUser = "permanent"

func createPermanentUser(s *session) {
	for _, mechanism := range []int8{mechanismSHA256, mechanismSHA512} {
		s.ask(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []upsertion{s.upsertion(scramAccount{permanentUser, "secret", mechanism}, 4096)}})
	}
}

func (s *session) deleteUsersAndACLs() {
	peek[kmsg.Response](s, &kmsg.DeleteACLsRequest{Version: 3, Filters: []aclFilter{everyACL}})
	for _, r := range peek[*kmsg.DescribeUserSCRAMCredentialsResponse](s, &kmsg.DescribeUserSCRAMCredentialsRequest{}).Results {
		if r.User == permanentUser {
			continue
		}
		for _, c := range r.CredentialInfos {
			peek[kmsg.Response](s, &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []credentialDeletion{{Name: r.User, Mechanism: c.Mechanism}}})
		}
	}
}

// managementScript changes and lists users and ACLs as the superuser, in every version.
func managementScript(seed int) script {
	return script{fmt.Sprint("management, seed ", seed), func(s *session) {
		defer s.deleteUsersAndACLs()
		s.Rand = rand.New(rand.NewPCG(uint64(seed), 0))
		pool := append(s.randomACLs(),
			allowing(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, "*"),
			allowing(kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, "User:bob"))
		for round := range int16(12) {
			version := round % (s.served[kmsg.CreateACLs.Int16()].MaxVersion + 1)
			s.send(&kmsg.CreateACLsRequest{Version: version, Creations: pool[s.IntN(len(pool)):]})
			s.send(&kmsg.DeleteACLsRequest{Version: version, Filters: []aclFilter{s.randomFilter(pool), s.randomFilter(pool)}})
			account := s.alterRandomUsers()
			s.awaitChanges()
			for range 10 {
				s.describeACLs(version, s.randomFilter(pool))
			}
			s.describeUsers(0, []string{s.randomAccount().name, s.randomAccount().name, account.name}[:s.IntN(4)]...)
			s.tryLogin(mostly(s, account, s.randomAccount()), s.version(kmsg.SASLAuthenticate, 0))
		}
	}}
}

// randomFilter widens the filter for one of the ACLs.
func (s *session) randomFilter(pool []binding) aclFilter {
	f := filterFor(pick(s, pool...))
	return aclFilter{
		ResourceType:        pick(s, f.ResourceType, kmsg.ACLResourceTypeAny),
		ResourceName:        mostly(s, pick(s, f.ResourceName, new(s.prefix+"ab"), nil), new(""), new("*")),
		ResourcePatternType: pick(s, f.ResourcePatternType, kmsg.ACLResourcePatternTypeAny, kmsg.ACLResourcePatternTypeMatch),
		Principal:           mostly(s, pick(s, f.Principal, nil), new(""), new("User:*"), new(judgedUser)),
		Host:                mostly(s, pick(s, f.Host, nil), new(""), new("*")),
		Operation:           pick(s, f.Operation, kmsg.ACLOperationAny),
		PermissionType:      pick(s, f.PermissionType, kmsg.ACLPermissionTypeAny),
	}
}

func (s *session) randomAccount() scramAccount {
	return scramAccount{pick(s, "bob", "Bob", "CN=bob,O=a b", "carol@example.com"), pick(s, "secret", "ⅸ, = \u00ad"), pick(s, mechanismSHA256, mechanismSHA512)}
}

// alterRandomUsers returns one of the accounts that it tried to store.
func (s *session) alterRandomUsers() scramAccount {
	req, accounts := &kmsg.AlterUserSCRAMCredentialsRequest{}, some(s.randomAccount)
	for _, a := range accounts {
		req.Upsertions = append(req.Upsertions, s.upsertion(a, pick[int32](s, 4096, 4097)))
	}
	for range s.IntN(3) {
		a := s.randomAccount()
		req.Deletions = append(req.Deletions, credentialDeletion{Name: a.name, Mechanism: a.mechanism})
	}
	s.send(req)
	return accounts[0]
}

// oddACLs returns variants of an ACL with one unusual or invalid field.
func oddACLs(valid binding) (odd []binding) {
	add := func(change func(*binding)) {
		b := valid
		change(&b)
		odd = append(odd, b)
	}
	for _, code := range []int8{0, 1, 2, 99} {
		add(func(b *binding) { b.ResourceType = kmsg.ACLResourceType(code) })
		add(func(b *binding) { b.ResourcePatternType = kmsg.ACLResourcePatternType(code) })
		add(func(b *binding) { b.Operation = kmsg.ACLOperation(code) })
		add(func(b *binding) { b.PermissionType = kmsg.ACLPermissionType(code) })
	}
	for _, text := range []string{"", "*", " ", "bob", "User:", ":bob", "user:a:b", "::1", "127.0.0.0/8", "User:é\t", "User:" + strings.Repeat("n", 300)} {
		add(func(b *binding) { b.ResourceName = text })
		add(func(b *binding) { b.Principal = text })
		add(func(b *binding) { b.Host = text })
	}
	add(func(b *binding) { b.ResourceType = kmsg.ACLResourceTypeCluster })
	add(func(b *binding) { b.ResourceType, b.ResourceName = kmsg.ACLResourceTypeCluster, "*" })
	return odd
}

// invalidACLs sends each odd ACL with a valid one. The deletion shows which were stored.
func invalidACLs(s *session) {
	valid := bystanderACL(s.prefix + "a")
	for _, b := range oddACLs(valid) {
		s.send(&kmsg.CreateACLsRequest{Version: s.version(kmsg.CreateACLs, 1), Creations: []binding{b, valid}})
		s.send(&kmsg.DeleteACLsRequest{Version: 3, Filters: []aclFilter{everyACL}})
	}
}

func invalidFilters(s *session) {
	defer s.deleteUsersAndACLs()
	valid := bystanderACL(s.prefix + "a")
	filters := mapped(oddACLs(valid), filterFor)
	s.replaceACLs(valid)
	s.ask(&kmsg.DeleteACLsRequest{})
	for _, f := range filters {
		s.describeACLs(s.version(kmsg.DescribeACLs, 1), f)
	}
	for _, f := range filters {
		s.send(&kmsg.DeleteACLsRequest{Version: s.version(kmsg.DeleteACLs, 1), Filters: []aclFilter{f, everyACL}})
		s.ask(&kmsg.CreateACLsRequest{Creations: []binding{valid}})
	}
}

func invalidCredentials(s *session) {
	defer s.deleteUsersAndACLs()
	valid := s.upsertion(scramAccount{"bob", "secret", mechanismSHA256}, 4096)
	s.ask(&kmsg.AlterUserSCRAMCredentialsRequest{})
	for _, change := range []func(*upsertion){
		func(u *upsertion) { u.Name = "" },
		func(u *upsertion) { u.Name = "*" },
		func(u *upsertion) { u.Name = "é\t" },
		func(u *upsertion) { u.Name = strings.Repeat("n", 300) },
		func(u *upsertion) { u.Name = valid.Name },
		func(u *upsertion) { *u = s.upsertion(scramAccount{valid.Name, "secret", mechanismSHA512}, 4096) },
		func(u *upsertion) { u.Name, u.Mechanism = "", 0 },
		func(u *upsertion) { u.Name, u.Iterations = valid.Name, 1 },
		func(u *upsertion) { u.Mechanism = 0 },
		func(u *upsertion) { u.Mechanism = 3 },
		func(u *upsertion) { u.Iterations = -1 },
		func(u *upsertion) { u.Iterations = 4095 },
		func(u *upsertion) { u.Iterations = 16384 },
		func(u *upsertion) { u.Iterations = 16385 },
		func(u *upsertion) { u.Salt = nil },
		func(u *upsertion) { u.SaltedPassword = nil },
		func(u *upsertion) { u.SaltedPassword = []byte("short") },
	} {
		odd := valid
		odd.Name = "carol"
		change(&odd)
		if s.when = ""; len(odd.SaltedPassword) == 0 {
			s.when = "An empty salted password"
		}
		s.ask(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []upsertion{odd, valid}})
		s.awaitChanges()
		s.describeUsers(0, odd.Name, valid.Name)
		s.ask(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []credentialDeletion{{Name: odd.Name, Mechanism: odd.Mechanism}, {Name: valid.Name, Mechanism: valid.Mechanism}}})
	}
	s.awaitChanges()
}

// sortByText orders a list whose elements have no name of their own.
func sortByText[T any](list []T) {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}
