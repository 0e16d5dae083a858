package kafkaclients

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var aclSeeds = flag.Int("acl-seeds", 16, "the number of random sets of ACLs in TestAgainstApacheKafka")

type binding = kmsg.CreateACLsRequestCreation

const (
	// judgedUser sends the requests that ACLs decide.
	judgedUser      = "alice"
	clusterResource = "kafka-cluster"
)

// Topics, groups and transactional IDs share their names, so that an ACL of the wrong type would match.
var (
	existingNames = []string{"a", "ab", "b"}
	allNames      = []string{"a", "ab", "b", "ac", "c"}
	guardedTypes  = []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourceTypeCluster}
)

// withAuthorizer returns the settings of a Kafka broker with ACLs and SCRAM. It reaches its controller anonymously.
func withAuthorizer() map[string]string {
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
	return map[string]string{
		"authorizer.class.name":   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":             "User:ANONYMOUS;User:" + user,
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",

		"listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": module,
		"listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": module,
	}
}

// judgeACLs runs one script at a time, because wildcards and the cluster's ACLs would affect the others.
func judgeACLs(t *testing.T, theirs, ours *judged, intended differences) (agreed []exchange) {
	for key := range ours.versions {
		if !slices.ContainsFunc(aclCases, func(c aclCase) bool { return c.key.Int16() == key }) {
			t.Errorf("%s is advertised, but is never sent under ACLs; add it to aclCases", kmsg.NameForKey(key))
		}
	}
	script{"the permanent user", createPermanentUser}.judge(t, "user", theirs, ours, intended)
	for i, sc := range aclScripts() {
		t.Run(sc.name, func(t *testing.T) {
			agreed = append(agreed, sc.judge(t, fmt.Sprint("acl", i), theirs, ours, intended)...)
		})
	}
	return agreed
}

func aclScripts() []script {
	scripts := []script{
		{"An invalid ACL", invalidACLs},
		{"An invalid ACL filter", invalidFilters},
		{"invalid credentials", invalidCredentials},
		{"a revocation in a fetch session", revokeInFetchSession},
		{"a pattern subscription", subscribeUnderACLs},
		{"idempotence with a right to any topic", writeToAnyTopic},
		underACLs("no ACLs", 0, func(*session) []binding { return nil }),
	}
	for op := kmsg.ACLOperationAll; op <= kmsg.ACLOperationIdempotentWrite; op++ {
		scripts = append(scripts, underACLs("only "+op.String(), int(op), func(*session) []binding { return allowEverywhere(op) }))
	}
	for i := range *aclSeeds {
		seed := *firstSeed + i
		scripts = append(scripts, underACLs(fmt.Sprint("seed ", seed), seed, (*session).randomACLs))
		if i%8 == 0 {
			scripts = append(scripts, managementScript(seed))
		}
	}
	return scripts
}

// underACLs sends every request as a user, in its oldest, its newest and a random version.
// The superuser then reads the state, which a refused request must not have changed.
func underACLs(name string, seed int, choose func(*session) []binding) script {
	return script{name, func(s *session) {
		s.Rand = rand.New(rand.NewPCG(uint64(seed), 0))
		u := newUserSession(s)
		defer u.cleanUp()
		u.createGroupsAndTransactions()
		u.loginWith(choose(s)...)
		for i, c := range aclCases {
			s.Rand = rand.New(rand.NewPCG(uint64(seed), uint64(i+1)))
			served := s.served[c.key.Int16()]
			versions := []int16{served.MinVersion, served.MaxVersion, s.version(c.key, 0)}
			for _, j := range s.Perm(len(versions)) {
				s.when = ""
				c.send(u, versions[j])
				if last := s.transcript[len(s.transcript)-1]; !strings.HasPrefix(last.name, c.key.Name()+" ") {
					s.t.Errorf("the case for %s sent %s", c.key.Name(), last.name)
				}
			}
		}
		s.when = ""
		u.asSuperuser(u.readState)
	}}
}

func allowing(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) binding {
	return binding{
		ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + judgedUser, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
}

func wildcardOf(kind kmsg.ACLResourceType) string {
	if kind == kmsg.ACLResourceTypeCluster {
		return clusterResource
	}
	return "*"
}

func allowEverywhere(op kmsg.ACLOperation) (all []binding) {
	for _, kind := range guardedTypes {
		all = append(all, allowing(op, kind, wildcardOf(kind)))
	}
	return all
}

// randomACLs often starts from every right to a type, so that denials and a request's later checks matter.
func (s *session) randomACLs() (all []binding) {
	for _, kind := range guardedTypes {
		generous, count := s.IntN(3) == 0, 3+s.IntN(10)
		if kind == kmsg.ACLResourceTypeCluster {
			count = s.IntN(4)
		}
		if generous {
			all = append(all, allowing(kmsg.ACLOperationAll, kind, wildcardOf(kind)))
		}
		for range count {
			b := s.randomACL(kind)
			if generous && b.Operation != kmsg.ACLOperationAll {
				b.PermissionType = kmsg.ACLPermissionTypeDeny
			}
			all = append(all, b)
		}
	}
	return all
}

func (s *session) randomACL(kind kmsg.ACLResourceType) binding {
	op := pick(s, kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe)
	if s.coin() {
		op = kmsg.ACLOperationRead + kmsg.ACLOperation(s.IntN(int(kmsg.ACLOperationIdempotentWrite-kmsg.ACLOperationAll)))
	}
	b := allowing(op, kind, mostly(s, s.prefix+pick(s, allNames...), "*", "*", s.prefix+"a*"))
	if s.IntN(3) == 0 {
		b.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		b.ResourceName = pick(s, b.ResourceName, s.prefix, s.prefix+"a")
	}
	if kind == kmsg.ACLResourceTypeCluster {
		b.ResourceName = clusterResource
	}
	b.Principal = mostly(s, pick(s, b.Principal, "User:*"), "User:bob", "User:Alice", "Group:"+judgedUser, "Group:*")
	b.Host = mostly(s, pick(s, "*", "127.0.0.1"), "127.0.0.2", "localhost")
	b.PermissionType = mostly(s, b.PermissionType, kmsg.ACLPermissionTypeDeny)
	return b
}

func revokeInFetchSession(s *session) {
	u := newUserSession(s)
	defer u.cleanUp()
	read := allowing(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, s.prefix+"a")
	u.loginWith(read)
	for _, version := range []int16{7, 18} {
		req := u.fetchRequest(version, s.prefix+"a", s.prefix+"b")
		req.SessionEpoch = 0
		req.SessionID = s.send(req).(*kmsg.FetchResponse).SessionID
		req.Topics = nil
		for _, acls := range [][]binding{nil, {read}} {
			u.asSuperuser(func() { s.replaceACLs(acls...) })
			req.SessionEpoch++
			s.send(req)
		}
	}
}

// subscribeUnderACLs compares only the assignment, because Kafka matches a pattern after its reply.
func subscribeUnderACLs(s *session) {
	u := newUserSession(s)
	defer u.cleanUp()
	u.loginWith(
		allowing(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "*"),
		allowing(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, s.prefix+"a"),
		allowing(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, s.prefix+"b"),
	)
	req := s.consumerJoin("m")
	req.SubscribedTopicRegex = new(s.prefix + ".*")
	s.until("an assignment", func() bool {
		resp := peek[*kmsg.ConsumerGroupHeartbeatResponse](s, req)
		req.MemberEpoch = resp.MemberEpoch
		assigned := resp.Assignment != nil && len(resp.Assignment.Topics) > 0
		if !assigned && resp.ErrorCode == 0 {
			return false
		}
		s.record(req, &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: resp.ErrorCode, Assignment: resp.Assignment})
		return true
	})
}

// writeToAnyTopic sets one grant against one denial. Kafka decides this question with a separate algorithm.
func writeToAnyTopic(s *session) {
	u := newUserSession(s)
	defer u.cleanUp()
	u.loginWith()
	var patterns []binding
	for _, name := range []string{"*", s.prefix + "a", s.prefix + "ab"} {
		b := allowing(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, name)
		for _, b.ResourcePatternType = range []kmsg.ACLResourcePatternType{kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed} {
			patterns = append(patterns, b)
		}
	}
	for _, grant := range patterns {
		for _, denial := range patterns {
			denial.PermissionType = kmsg.ACLPermissionTypeDeny
			u.asSuperuser(func() { s.replaceACLs(grant, denial) })
			s.ask(kmsg.NewPtrInitProducerIDRequest())
		}
	}
}
