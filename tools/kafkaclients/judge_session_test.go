package kafkaclients

import (
	"bytes"
	wire "encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var testBegan = time.Now()

type (
	uuid     = [16]byte
	versions map[int16]kmsg.ApiVersionsResponseApiKey
	step     func(*session)
)

// judged is one of the two brokers.
type judged struct {
	address, password string
	id                int32
	versions          versions
	barriers          int               // see awaitChanges
	own               map[string]string // by field, the value that names this broker
	verifying         sync.Mutex        // see verified
}

// connect waits until a broker serves groups and producers.
func connect(t *testing.T, address, password string) *judged {
	b := &judged{address: address, password: password, versions: versions{}}
	s := newSession(t, b, nil, "", "setup")
	defer s.close()
	for _, v := range peek[*kmsg.ApiVersionsResponse](s, &kmsg.ApiVersionsRequest{}).ApiKeys {
		b.versions[v.ApiKey] = v
	}
	s.until("the coordinators", func() bool {
		return peek[*kmsg.FindCoordinatorResponse](s, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).ErrorCode == 0 &&
			peek[*kmsg.FindCoordinatorResponse](s, &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: "t", CoordinatorType: 1}).ErrorCode == 0 &&
			s.transaction("t").ErrorCode == kerr.TransactionalIDNotFound.Code &&
			s.classicGroup().ErrorCode == 0 && peek[*kmsg.InitProducerIDResponse](s, kmsg.NewPtrInitProducerIDRequest()).ErrorCode == 0
	})
	m := peek[*kmsg.MetadataResponse](s, &kmsg.MetadataRequest{Version: 9})
	b.id, b.own = m.Brokers[0].NodeID, map[string]string{"ClusterID": *m.ClusterID, "Port": fmt.Sprint(m.Brokers[0].Port)}
	for _, field := range []string{"NodeID", "ControllerID", "Leader", "LeaderID", "Replicas", "ISR", "ResourceName", "Name"} {
		b.own[field] = fmt.Sprint(b.id)
	}
	return b
}

// session is one script at one broker. Its topics and groups start with its prefix.
type session struct {
	*rand.Rand
	t          *testing.T
	broker     *judged
	served     versions // by Strandline
	prefix     string
	when       string // the row of the table of differences that applies
	conn       net.Conn
	account    *scramAccount // nil for the superuser
	aliases    map[string]string
	transcript []exchange

	topicIDs  map[string][]uuid // the newest is last
	barriers  int
	producer  *producerState
	classic   [2]classicMember
	consumers [2]consumerMember

	transactors [2]transactor
	stored      map[int32][]int64 // see withoutMarkers
}

// starved ends a transcript in place of replies that may depend on the time.
const starved = "starved"

// exchange is a request and its reply.
type exchange struct {
	name, when     string
	byToken        bool
	request, reply *value
}

func (e exchange) String() string { return fmt.Sprintf("%s %s\nKafka: %s", e.name, e.request, e.reply) }

func requestName(key, version int16) string { return fmt.Sprint(kmsg.NameForKey(key), " ", version) }

func newSession(t *testing.T, b *judged, served versions, prefix, when string) *session {
	s := &session{Rand: rand.New(rand.NewPCG(0, 0)), t: t, broker: b, served: served, prefix: prefix, when: when, aliases: map[string]string{}, topicIDs: map[string][]uuid{}}
	s.conn = s.login()
	return s
}

func (s *session) close() []exchange {
	_ = s.conn.Close()
	return s.transcript
}

// check ends the script after an error.
func (s *session) check(err error) {
	if err != nil {
		s.t.Errorf("%s at broker %d, after %d requests: %v", s.prefix, s.broker.id, len(s.transcript), err)
		runtime.Goexit()
	}
}

func (s *session) until(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(2*time.Millisecond + time.Since(began)/4) {
		if time.Since(began) > patience {
			s.check(errors.New("gave up waiting for " + what))
		}
	}
}

func (s *session) dial() net.Conn {
	c, err := net.Dial("tcp", s.broker.address)
	s.check(err)
	return c
}

func (s *session) login() net.Conn {
	c := s.dial()
	if s.account != nil {
		s.check(kerr.ErrorForCode(s.authenticateAs(c, *s.account, 0)))
		return c
	}
	for _, req := range []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
		&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + s.broker.password)},
	} {
		_, err := roundTrip(c, req)
		s.check(err)
	}
	return c
}

func (s *session) reconnect() {
	s.check(s.conn.Close())
	s.conn = s.login()
}

var errClosed = errors.New("the broker closed the connection")

func roundTrip(c net.Conn, req kmsg.Request) (kmsg.Response, error) {
	var frame bytes.Buffer
	resp, err := req.ResponseKind(), c.SetDeadline(time.Now().Add(patience))
	if err == nil {
		_, err = c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("judge")).AppendRequest(nil, req, int32(req.Key())))
	}
	if produce, ok := req.(*kmsg.ProduceRequest); err != nil || ok && produce.Acks == 0 {
		return resp, err
	}
	if err := copyFrame(&frame, c); errors.Is(err, os.ErrDeadlineExceeded) {
		return resp, fmt.Errorf("%T: %w", req, err)
	} else if err != nil {
		return resp, errClosed
	}
	if wire.BigEndian.Uint32(frame.Next(8)[4:]) != uint32(req.Key()) {
		return resp, fmt.Errorf("%T got the reply to another request", req)
	}
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		frame.Next(1)
	}
	return resp, resp.ReadFrom(frame.Bytes())
}

// peek sends a request whose reply is not compared.
func peek[R kmsg.Response](s *session, req kmsg.Request) R {
	resp, err := roundTrip(s.conn, req)
	s.check(err)
	return resp.(R)
}

// version returns a random version of a request, from a minimum on.
func (s *session) version(key kmsg.Key, atLeast int16) int16 {
	v := s.served[key.Int16()]
	first := max(v.MinVersion, atLeast)
	return first + int16(s.IntN(int(v.MaxVersion-first+1)))
}

// ask sends a request in a random version.
func (s *session) ask(req kmsg.Request) kmsg.Response {
	req.SetVersion(s.version(kmsg.Key(req.Key()), 0))
	return s.send(req)
}

// send adds a request and its reply to the transcript. A version that Kafka no longer has is
// translated to and from its oldest one.
func (s *session) send(original kmsg.Request) kmsg.Response {
	req, version := kmsg.RequestForKey(original.Key()), original.GetVersion()
	req.SetVersion(version)
	s.check(req.ReadFrom(original.AppendTo(nil))) // drops the fields that the version lacks
	req.SetVersion(max(version, s.broker.versions[req.Key()].MinVersion))
	resp, err := roundTrip(s.conn, req)
	if req.SetVersion(version); resp.GetVersion() != version {
		resp = s.downgrade(resp, version)
	}
	if s.record(req, resp); errors.Is(err, errClosed) {
		s.transcript[len(s.transcript)-1].reply = &value{text: "closed"}
		s.reconnect()
	} else {
		s.check(err)
	}
	return resp
}

func (s *session) record(req kmsg.Request, resp kmsg.Response) {
	s.prepare(req, resp)
	s.discountMarkers(resp)
	s.transcript = append(s.transcript, exchange{requestName(req.Key(), req.GetVersion()), s.when, s.account == nil, s.valueOf("", reflect.ValueOf(req)), s.valueOf("", reflect.ValueOf(resp))})
}

func (s *session) downgrade(resp kmsg.Response, version int16) kmsg.Response {
	switch resp := resp.(type) {
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			for i, p := range t.Partitions {
				if p.ErrorCode == 0 {
					t.Partitions[i].OldStyleOffsets = []int64{p.Offset}
				}
			}
		}
	case *kmsg.DescribeConfigsResponse:
		for _, r := range resp.Resources {
			for i, c := range r.Configs {
				r.Configs[i].IsDefault = c.Source != kmsg.ConfigSourceDynamicTopicConfig
			}
		}
	}
	old := kmsg.ResponseForKey(resp.Key())
	old.SetVersion(version)
	resp.SetVersion(version)
	s.check(old.ReadFrom(resp.AppendTo(nil)))
	return old
}

func pick[T any](s *session, from ...T) T { return from[s.IntN(len(from))] }

// mostly returns one of the odd values in one call of eight.
func mostly[T any](s *session, usual T, odd ...T) T {
	if s.IntN(8) > 0 {
		return usual
	}
	return pick(s, odd...)
}

// some returns one or two different elements.
func some[T comparable](next func() T) []T {
	a, b := next(), next()
	if a == b {
		return []T{a}
	}
	return []T{a, b}
}

func (s *session) coin() bool { return s.IntN(2) == 0 }
