package kafkaclients

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/effort"
)

// client is one Kafka client library or program. Each call uses new connections.
type client interface {
	// produce sends the job's records and waits for them, in a transaction if the job has an ID for one.
	// With a group, that transaction also has the job's offset for partition 0.
	produce(ctx context.Context, j job) error
	// consume reports records until ctx ends, and then closes the consumer. Without a group it reads partition 0.
	consume(ctx context.Context, j job, report func(record)) error
	// createTopic creates the job's topic with one partition.
	createTopic(ctx context.Context, j job) error
}

// streamer is a client whose adapter can keep one idempotent producer running.
type streamer interface {
	// stream produces lines with a key, a tab and a value. After the last, it waits for all of them.
	stream(ctx context.Context, j job, lines io.Reader) error
}

// job describes one call of a client. The programs in drivers/ read it as JSON.
type job struct {
	endpoint
	Topic string

	Records         []record
	Codec           feature `json:",omitempty"`
	Idempotent      bool
	TransactionalID string `json:",omitempty"`
	Ending          ending
	AutoCreate      bool

	Group         string `json:",omitempty"` // starts at the earliest offset if the group has committed none
	GroupProtocol string // only for Java; the default is classic
	Offset        int64
	Since         int64 // Unix milliseconds; overrides Offset
	ReadCommitted bool  // librdkafka and KafkaJS do so by default

	Faults bool // the consumer continues after errors that its client calls retriable

	ClientID, Rack string // only for Java, and for franz-go's producer

	Configs map[string]string

	clientSettings map[string]string // only for Java and kcat
}

// ending is how a producer ends its transaction.
type ending string

const (
	commits   ending = ""
	aborts    ending = "abort"
	fenced    ending = "fenced" // it starts a second producer with the same ID, and then tries to commit
	staysOpen ending = "open"   // only for franz-go
)

// successor is a job that only takes over the transactional ID.
func (j job) successor() job { return job{endpoint: j.endpoint, TransactionalID: j.TransactionalID} }

// endpoint is a bootstrap broker and a way to log in. With a CA, clients use TLS. Only Java and
// franz-go can log in without one.
type endpoint struct {
	Address, CA    string
	Mechanism      feature // of SASL; the default is PLAIN if there is a password
	User, Password string  // for OAUTHBEARER, the client's ID and secret at TokenURL
	TokenURL       string
	Certificate    string // a PEM file with the client's key and certificate
	From           string // the client's own IP address; only for franz-go with TLS
}

const user = "app"

func (e endpoint) withDefaults() endpoint {
	if e.Password != "" {
		e.Mechanism, e.User = cmp.Or(e.Mechanism, saslPlain), cmp.Or(e.User, user)
	}
	return e
}

func (e endpoint) securityProtocol() string {
	transport := "PLAINTEXT"
	if e.CA != "" {
		transport = "SSL"
	}
	if e.Password != "" {
		return "SASL_" + transport
	}
	return transport
}

func (e endpoint) tls() (*tls.Config, error) {
	pem, err := os.ReadFile(e.CA)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(pem)
	if e.Certificate == "" {
		return config, nil
	}
	pair, err := tls.LoadX509KeyPair(e.Certificate, e.Certificate)
	config.Certificates = []tls.Certificate{pair}
	return config, err
}

// record uses nil for null. A producer ignores Partition and Offset, and chooses the time if Millis is 0.
type record struct {
	Partition  int32
	Offset     int64
	Millis     int64
	Key, Value []byte
	Headers    []header
}

type header struct {
	Key   string
	Value []byte
}

// time returns the zero time, which lets a Go client choose, if the record has none.
func (r record) time() (t time.Time) {
	if r.Millis != 0 {
		t = time.UnixMilli(r.Millis)
	}
	return t
}

// String shows everything but the time, and distinguishes null from empty.
func (r record) String() string {
	show := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return strconv.Quote(string(b))
	}
	text := fmt.Sprintf("%d@%d %s=%s", r.Partition, r.Offset, show(r.Key), show(r.Value))
	for _, h := range r.Headers {
		text += fmt.Sprintf(" %s:%s", h.Key, show(h.Value))
	}
	return text
}

// feature is something that not every client has.
type feature string

const (
	gzip         feature = "gzip"
	snappy       feature = "snappy"
	lz4          feature = "lz4"
	zstd         feature = "zstd"
	idempotence  feature = "idempotence"
	transactions feature = "transactions"
	endings      feature = "aborting a transaction, or pausing in one"
	sendOffsets  feature = "adding offsets to a transaction without consuming"
	admin        feature = "creating topics with configs"
	timestamps   feature = "setting a record's time"
	nullHeaders  feature = "producing null header values"
	errorTexts   feature = "showing the broker's error message"
	emptyFields  feature = "telling empty from null when consuming"
	fetchErrors  feature = "failing on a fetch's CORRUPT_MESSAGE by default"

	saslPlain    feature = "PLAIN"
	scram256     feature = "SCRAM-SHA-256"
	scram512     feature = "SCRAM-SHA-512"
	oauthBearer  feature = "OAUTHBEARER"
	certificates feature = "certificate"
	userLogins   feature = "an adapter that logs in with more than a Strandline token"
)

type entry struct {
	name string
	client
	probe []string // a command that fails if the client is not installed
	lacks []feature
}

func (e entry) has(f feature) bool { return !slices.Contains(e.lacks, f) }

func (e entry) installed() bool { return e.probe == nil || apachekafka.Run(e.probe...) == nil }

// clients includes the Python clients only if KAFKA_PYTHON names an interpreter that has them.
func clients() []entry {
	all := []entry{
		{name: "java", client: javaClient{}, probe: javaProbe},
		{name: "franz-go", client: franz{}, lacks: []feature{fetchErrors, sendOffsets}},
		{name: "kcat", client: kcat{}, probe: []string{"kcat", "-V"}, lacks: []feature{admin, timestamps, endings, sendOffsets, oauthBearer}},
	}
	if effort.Exhaustive() {
		all = append(all,
			entry{name: "sarama", client: saramaClient{}, lacks: []feature{fetchErrors, userLogins}},
			entry{name: "kafka-go", client: kafkaGo{}, lacks: []feature{idempotence, transactions, emptyFields, userLogins}},
			entry{
				name: "kafkajs", client: driver{"node", "drivers/kafkajs.js"}, lacks: []feature{snappy, lz4, zstd, nullHeaders, errorTexts},
				probe: []string{"node", "-e", "require.resolve('./drivers/node_modules/kafkajs')"},
			})
	}
	if python := os.Getenv("KAFKA_PYTHON"); python != "" {
		all = append(all,
			entry{name: "confluent-kafka", client: driver{python, "-B", "drivers/confluent.py"}},
			entry{name: "kafka-python", client: driver{python, "-B", "drivers/kafkapython.py"}, lacks: []feature{nullHeaders, userLogins}})
	}
	return all
}

// eachClient runs a parallel subtest for every client that has the needed features.
// Its job names a topic of its own, which does not exist yet.
func eachClient(t *testing.T, s server, test func(*testing.T, entry, job), needs ...feature) {
	for _, c := range clients() {
		if slices.ContainsFunc(needs, func(f feature) bool { return !c.has(f) }) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.probe != nil {
				skipWithout(t, c.name, c.probe)
			}
			test(t, c, job{endpoint: s.endpoint, Topic: strings.ReplaceAll(t.Name(), "/", ".")})
		})
	}
}

func skipWithout(t *testing.T, name string, probe []string) {
	t.Helper()
	if err := apachekafka.Run(probe...); err != nil {
		t.Skipf("%s is not installed (%v); see docs/internals/kafka-testing.md", name, err)
	}
}

// closeInto closes c, and reports its failure unless there already is one.
func closeInto(err *error, c io.Closer) {
	if closeErr := c.Close(); *err == nil {
		*err = closeErr
	}
}
