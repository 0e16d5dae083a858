package kafkaclients

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// scramAccount is a user's password for one mechanism.
type scramAccount struct {
	name, password string
	mechanism      int8
}

// These are Kafka's numbers for the mechanisms.
const (
	mechanismSHA256 int8 = 1
	mechanismSHA512 int8 = 2
)

type (
	upsertion          = kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	credentialDeletion = kmsg.AlterUserSCRAMCredentialsRequestDeletion
)

func (s *session) upsertion(a scramAccount, iterations int32) upsertion {
	hash, salt := sha256.New, []byte("the salt of the judge")
	if a.mechanism == mechanismSHA512 {
		hash = sha512.New
	}
	salted, err := pbkdf2.Key(hash, a.password, salt, int(iterations), hash().Size())
	s.check(err)
	return upsertion{Name: a.name, Mechanism: a.mechanism, Iterations: iterations, Salt: salt, SaltedPassword: salted}
}

func (a scramAccount) client() sasl.Mechanism {
	auth := scram.Auth{User: a.name, Pass: a.password}
	if a.mechanism == mechanismSHA512 {
		return auth.AsSha512Mechanism()
	}
	return auth.AsSha256Mechanism()
}

// authenticateAs returns the error code that ends a SCRAM exchange.
func (s *session) authenticateAs(c net.Conn, a scramAccount, version int16) int16 {
	_, err := roundTrip(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: a.client().Name()})
	s.check(err)
	conversation, message, err := a.client().Authenticate(s.t.Context(), s.broker.address)
	s.check(err)
	for done := false; !done; {
		resp, err := roundTrip(c, &kmsg.SASLAuthenticateRequest{Version: version, SASLAuthBytes: message})
		s.check(err)
		challenge := resp.(*kmsg.SASLAuthenticateResponse)
		if challenge.ErrorCode != 0 {
			return challenge.ErrorCode
		}
		done, message, err = conversation.Challenge(challenge.SASLAuthBytes)
		s.check(err)
	}
	return 0
}

// tryLogin records only the outcome, because the messages have random nonces.
func (s *session) tryLogin(a scramAccount, version int16) {
	c := s.dial()
	code := s.authenticateAs(c, a, version)
	s.check(c.Close())
	s.record(&kmsg.SASLAuthenticateRequest{Version: version, SASLAuthBytes: []byte(a.name)}, &kmsg.SASLAuthenticateResponse{ErrorCode: code})
}

// userSession is a session of judgedUser, on resources that the superuser has created.
type userSession struct {
	*session
	superuser    net.Conn
	transactions map[string]transactor
}

// newUserSession creates the topics. It acts as the superuser until loginWith.
func newUserSession(s *session) *userSession {
	u := &userSession{session: s, superuser: s.conn, transactions: map[string]transactor{}}
	for _, t := range s.send(topicCreation(7, u.named(existingNames))).(*kmsg.CreateTopicsResponse).Topics {
		s.check(kerr.ErrorForCode(t.ErrorCode))
		s.topicIDs[t.Topic] = []uuid{t.TopicID}
	}
	s.settle()
	return u
}

// createGroupsAndTransactions gives every topic a record, every group offsets, and group b a member.
// Each transaction is open on all the topics.
func (u *userSession) createGroupsAndTransactions() {
	existing := u.named(existingNames)
	u.sendProduce(u.produceRequest(9, existing))
	for _, name := range existingNames {
		u.send(u.commitRequest(8, u.prefix+name, existing))
		p := u.newTransactor(name, transactionMillis)
		u.transactions[p.name] = p
		u.send(partitionAddition(3, p, existing))
		for _, group := range u.named(allNames) {
			u.send(&kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group})
		}
	}
	join := u.consumerJoin("first", u.prefix+"a", u.prefix+"b", u.prefix+"c")
	join.Group = u.prefix + "b"
	u.send(join)
}

func (u *userSession) loginWith(acls ...binding) {
	account := scramAccount{judgedUser, "pässword of " + u.prefix, pick(u.session, mechanismSHA256, mechanismSHA512)}
	u.send(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []upsertion{u.upsertion(account, 4096)}})
	u.replaceACLs(acls...)
	u.account = &account
	u.conn = u.login()
}

func (u *userSession) asSuperuser(do func()) {
	conn, account := u.conn, u.account
	u.conn, u.account = u.superuser, nil
	do()
	u.superuser, u.conn, u.account = u.conn, conn, account
}

func (u *userSession) cleanUp() {
	u.asSuperuser(func() {
		u.deleteUsersAndACLs()
		deletion := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: waitMillis}
		for _, t := range peek[*kmsg.MetadataResponse](u.session, &kmsg.MetadataRequest{Version: 9}).Topics {
			if !t.IsInternal {
				deletion.TopicNames = append(deletion.TopicNames, *t.Topic)
			}
		}
		peek[kmsg.Response](u.session, deletion)
	})
	u.check(u.superuser.Close())
}

func (u *userSession) readState() {
	u.awaitChanges()
	// Kafka's one coordinator answers this write after it has deleted the offsets of deleted topics.
	peek[kmsg.Response](u.session, &kmsg.DeleteGroupsRequest{Groups: []string{"none"}})
	names := u.named(allNames)
	u.send(metadataByName(9, names))
	u.send(configDescription(4, names))
	for _, name := range names {
		u.send(listOne(6, name, 0, -2))
		u.send(&kmsg.OffsetFetchRequest{Version: 7, Group: name})
	}
	u.send(&kmsg.ListTransactionsRequest{})
	u.send(&kmsg.DescribeUserSCRAMCredentialsRequest{})
	u.describeACLs(3, everyACL)
}

func (u *userSession) named(names []string) (prefixed []string) {
	return mapped(names, func(name string) string { return u.prefix + name })
}

// oneName is mostly that of a resource that exists.
func (u *userSession) oneName() string {
	return u.prefix + pick(u.session, pick(u.session, existingNames, allNames)...)
}

// someOf returns at least one of the names, in a random order.
func (u *userSession) someOf(names []string) []string {
	all := u.named(names)
	u.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:1+u.IntN(len(all))]
}

func (u *userSession) someNames() []string { return u.someOf(allNames) }

func (u *userSession) someTopics() []string {
	return append(u.someNames(), mostly(u.session, nil, []string{u.prefix + "a, not valid"})...)
}

// idOf invents an ID for a missing topic.
func (u *userSession) idOf(topic string) uuid {
	if ids := u.topicIDs[topic]; len(ids) > 0 {
		return ids[0]
	}
	var id uuid
	copy(id[:], topic[len(u.prefix):])
	return id
}

func (u *userSession) oneTransactor() transactor {
	name := u.oneName()
	if p, ok := u.transactions[name]; ok {
		return p
	}
	return transactor{name: name, id: 1 << 40}
}

func mapped[From, To any](list []From, convert func(From) To) (converted []To) {
	for _, element := range list {
		converted = append(converted, convert(element))
	}
	return converted
}
