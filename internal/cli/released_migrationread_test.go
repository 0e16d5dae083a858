//go:build unix

package cli

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
)

// finishMigration starts this version's writer on the data set of writeMigration, and uses everything but the users.
func (d *dataSet) finishMigration(t *testing.T, disk string, flags ...string) {
	w := d.startLedgerServer(t, disk, flags...)
	waitForShards(t, w.url, 1)
	replayCalls(t, w.url, d.Published.Retries, d.Published.Reads)
	for _, name := range []string{cleanedTopic, importedTopic, importingTopic} {
		w.wantFetched(name, kgo.ReadUncommitted(), fateLive)
		w.wantRows(name, fateLive)
	}
	w.wantCommitted(fateLive)
	if got := newOrdersClient(t, w.seeds).committed(); !maps.Equal(got, map[int32]int64{0: dormantOffset}) {
		t.Errorf("committed offsets %v, want %d", got, dormantOffset)
	}
	w.wantClusterDefaults()
	w.resumeImport(d.source())
	w.wantImportFinished(importedTopic)
	w.wantImportFinished(importingTopic)
	w.end(t)
}

func (w ledgerServer) describe(name string) (described client.Topic) {
	response := recordedCall{Method: "GET", Path: "/v1/topics/" + name}.send(w.t, w.url).Response
	stopOnError(w.t, json.Unmarshal([]byte(response), &described))
	return described
}

// produce sends one uncompressed record.
func (w ledgerServer) produce(name string, value []byte, options ...kgo.Opt) (*kgo.Record, error) {
	c := newOrdersClient(w.t, w.seeds, append(options, kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	defer c.Close()
	return c.ProduceSync(w.t.Context(), &kgo.Record{Topic: name, Value: value}).First()
}

func (w ledgerServer) wantClusterDefaults() {
	if got := w.describe(ledgerTopic); got.Configs["retention.ms"] != clusterRetentionMillis {
		w.t.Errorf("the topic lacks the cluster's retention: %+v", got)
	}
	if _, err := w.produce(ledgerTopic, make([]byte, clusterMessageBytes)); !errors.Is(err, kerr.MessageTooLarge) {
		w.t.Errorf("a record above the cluster's limit: %v", err)
	}
}

func (w ledgerServer) resumeImport(source *dataSet) {
	if _, err := w.produce(importingTopic, nil); !errors.Is(err, kerr.PolicyViolation) {
		w.t.Errorf("producing during the import: %v", err)
	}
	from := source.startLedgerServer(w.t, w.t.TempDir())
	waitForShards(w.t, from.url, 1)
	stopOnError(w.t, importer.Finish(w.t.Context(), importer.Options{
		Source: kafkaclient.Connection{Servers: from.seeds},
		Target: kafkaclient.Connection{Servers: w.seeds},
		Topics: []string{importingTopic},
		Tick:   20 * time.Millisecond, // the command would watch the source for three seconds
		Report: func(e importer.Event) {
			if e.Progress == nil {
				w.t.Log(e.Kind, e.Topic, e.Message)
			}
		},
	}))
	from.end(w.t)
	w.wantFetched(importingTopic, kgo.ReadUncommitted(), fateLive, fateUncopied)
}

// wantImportFinished requires a new record to follow the hole at the partition's end, and records it.
func (w ledgerServer) wantImportFinished(name string) {
	if phase := w.describe(name).Import.Phase; phase != "finished" {
		w.t.Errorf("the import of %s is %q", name, phase)
	}
	r, err := w.produce(name, []byte("after the import"))
	stopOnError(w.t, err)
	holes := w.expected(name, []recordFate{fateAborted})
	if want := holes[len(holes)-1].Offset + 1; r.Offset != want {
		w.t.Errorf("%s continues at offset %d, want %d", name, r.Offset, want)
	}
	w.recorded.add(r, fateLive)
}

func plainLogin(user, password string) sasl.Mechanism {
	return saslplain.Auth{User: user, Pass: password}.AsMechanism()
}

// checkUsers starts a writer with tokens, and requires it to enforce the release's passwords and ACLs.
func (d *dataSet) checkUsers(t *testing.T) {
	w := d.startLedgerServer(t, t.TempDir(), "--token-file", newKeyring(t, "root append,read,admin").file)
	allowed := scram.Auth{User: allowedUser, Pass: userPassword}.AsSha512Mechanism()
	want := len(w.expected(importedTopic, []recordFate{fateLive}))
	consumer := newOrdersClient(t, w.seeds, kgo.SASL(allowed), kgo.ConsumeTopics(importedTopic))
	if got := len(consumer.poll(want)); got != want {
		t.Errorf("the user read %d records, want %d", got, want)
	}
	consumer.Close()
	if _, err := w.produce(importedTopic, nil, kgo.SASL(allowed)); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("producing with the right to read: %v", err)
	}
	for name, c := range map[string]struct {
		login   sasl.Mechanism
		visible []string
		err     error
	}{
		"SCRAM":          {login: allowed, visible: []string{importedTopic}},
		"PLAIN":          {login: plainLogin(allowedUser, userPassword), visible: []string{importedTopic}},
		"no ACL":         {login: scram.Auth{User: userWithoutACLs, Pass: userPassword}.AsSha256Mechanism()},
		"wrong password": {login: plainLogin(allowedUser, "wrong"), err: kerr.SaslAuthenticationFailed},
	} {
		admin := kadm.NewClient(newOrdersClient(t, w.seeds, kgo.SASL(c.login)).Client)
		listed, err := admin.ListTopics(t.Context())
		admin.Close()
		if !errors.Is(err, c.err) || !slices.Equal(listed.Names(), c.visible) {
			t.Errorf("%s: got topics %v and error %v, want %v and %v", name, listed.Names(), err, c.visible, c.err)
		}
	}
	w.end(t)
}
