package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
)

// TestStreamsResumesFromABackup destroys the recommended deployment while an exactly-once application
// runs. On the restore, the application must count each surviving click exactly once.
func TestStreamsResumesFromABackup(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	requireJava(t)
	remote := realstore.Own(t, realstore.KindMinio, false)
	backupURL := newBucketURL(t, remote)
	original := startDoomedSite(t, backupURL)
	app := newBackedUpApp(t, original.addWriter())
	app.start()
	app.move(1, []byte("north"))
	app.move(3, nil)
	app.cluster.end(topicPartition{"app-counts-changelog", 0}) // waits for the application to start
	original.addWriter()
	original.addWriter()
	awaitLeaders(t, app.endpoint, 3)
	input := startClickFeed(t, app.endpoint)
	app.awaitProgress()

	original.writers[1].kill(t)
	awaitLeaders(t, app.endpoint, 2)
	app.awaitProgress()
	must(t, original.primary.Kill())
	original.standby.Promote(t)
	app.awaitProgress()
	undecided := []record{{Key: []byte("user1"), Value: []byte("nowhere"), Millis: firstMillis}}
	must(t, franz{}.produce(deadline(t), job{endpoint: app.endpoint, Topic: "regions", TransactionalID: "open", Ending: staysOpen, Records: undecided}))
	// Cleaning acts only on outcomes that are in the bucket, so the next snapshot must have these.
	required := input.outcomes()
	app.awaitCleaning()
	original.awaitSnapshot()
	lostEnd := app.cluster.end(topicPartition{"results", 0})
	original.destroy()
	must(t, app.program.Kill())
	input.stop()

	restored := newSite(t, pgserver.Start(t, pgserver.Options{NoSync: true}).DSN(), remote)
	strandline(t, "backup", "verify", backupURL, "--deep")
	t.Log(restored.cli("backup", "restore", backupURL))
	app.connect(restored.addWriter())
	app.expectSurvivingClicks(required, input.outcomes())
	app.start() // with the restored user and ACLs, and without its local state
	app.move(2, []byte("south"))
	app.click()
	app.awaitExactResults()
	if end := app.cluster.end(topicPartition{"results", 0}); end < 1<<32 {
		t.Errorf("the results end at offset %d without a gap, and the original had reached %d", end, lostEnd)
	}
	if restoredRecords(t, app.program.Log) == 0 {
		t.Error("the application restored no state from its changelogs")
	}
	cannotChange(t, job{endpoint: app.login, Topic: "regions", Records: numbered(1)})
	restored.requireUndamaged()
}

// clickFeed keeps producing transactions with one click per user, and aborts every third.
type clickFeed struct {
	stop func()

	mu        sync.Mutex
	committed map[string]bool // by transaction; one whose commit failed is absent
}

func startClickFeed(t *testing.T, e endpoint) *clickFeed {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	f := &clickFeed{committed: map[string]bool{}, stop: func() {
		cancel()
		running.Wait()
	}}
	t.Cleanup(f.stop)
	running.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			began := time.Now()
			f.send(ctx, e, n)
			// On a starved machine, the application needs more time to keep up.
			child.Pause(ctx, min(500*time.Millisecond+4*time.Since(began), 5*time.Second))
		}
	})
	return f
}

func (f *clickFeed) send(ctx context.Context, e endpoint, n int) {
	j := job{endpoint: e, Topic: "clicks", TransactionalID: "feed"}
	if n%3 == 2 {
		j.Ending = aborts
	}
	for i := range clickUsers {
		j.Records = append(j.Records, record{Key: fmt.Append(nil, n, "/", i), Value: fmt.Append(nil, "user", i), Millis: firstMillis})
	}
	err := franz{}.produce(ctx, j)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil || j.Ending == aborts {
		f.committed[strconv.Itoa(n)] = j.Ending != aborts
	}
}

func (f *clickFeed) outcomes() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.committed)
}

const backedUpPartitions = 2

// backedUpApp runs drivers/Clicks.java, and observes it only through Kafka's protocol.
type backedUpApp struct {
	clicks
	cluster migrationCluster
	login   endpoint
}

func newBackedUpApp(t *testing.T, superuser endpoint) *backedUpApp {
	a := &backedUpApp{clicks: clicks{&cleaningServer{t: t}, map[string]int{}, map[string]string{}}, login: streamsUser(t, superuser)}
	a.connect(superuser)
	for _, topic := range []string{"clicks", "regions", "results"} {
		a.cluster.create(topic, backedUpPartitions)
	}
	return a
}

func (a *backedUpApp) connect(superuser endpoint) {
	a.endpoint, a.login.Address, a.cluster = superuser, superuser.Address, newMigrationCluster(a.t, superuser)
}

func (a *backedUpApp) start() {
	a.startProgram("Clicks", clicksSettings(a.t, job{endpoint: a.login}))
}

func (a *backedUpApp) read(topic string) (records []*kgo.Record) {
	for i := range int32(backedUpPartitions) {
		records = append(records, a.cluster.read(topicPartition{topic, i})...)
	}
	return records
}

// awaitProgress waits until the application has committed a new result.
func (a *backedUpApp) awaitProgress() {
	a.t.Helper()
	results := topicPartition{"results", 0}
	end := a.cluster.end(results)
	reader := a.cluster.open(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{results.topic: {results.index: kgo.NewOffset().At(end)}}))
	defer reader.Close()
	must(a.t, reader.PollFetches(deadline(a.t)).Err())
	a.t.Log(time.Now().Format(time.TimeOnly), "the application has passed offset", end)
}

// awaitCleaning waits until later records have replaced all that a changelog has now.
func (a *backedUpApp) awaitCleaning() {
	changelog := topicPartition{"app-counts-changelog", 0}
	end := a.cluster.end(changelog)
	a.await("clean the changelog", func() error {
		records := a.cluster.read(changelog)
		if len(records) == 0 || records[0].Offset < end {
			child.Pause(a.t.Context(), 2*time.Second) // each read is costly
			return errors.New("old records remain")
		}
		return nil
	})
}

// expectSurvivingClicks checks the feed's transactions, and adds their clicks to the expected results.
func (a *backedUpApp) expectSurvivingClicks(required, all map[string]bool) {
	sizes := map[string]int{}
	for _, r := range a.read("clicks") {
		transaction, _, _ := strings.Cut(string(r.Key), "/")
		sizes[transaction]++
		a.count(string(r.Value), r.Timestamp.UnixMilli())
	}
	for transaction, size := range sizes {
		committed, known := all[transaction]
		aborted := known && !committed
		if size != clickUsers || aborted {
			a.t.Errorf("the restore has %d of %d records of transaction %s; aborted: %v", size, clickUsers, transaction, aborted)
		}
	}
	for transaction, committed := range required {
		if committed && sizes[transaction] == 0 {
			a.t.Errorf("the restore lacks transaction %s", transaction)
		}
	}
	a.t.Logf("%d of the feed's %d transactions are committed in the restore", len(sizes), len(all))
}

// awaitExactResults also checks that each count rose by one at a time, through the failovers and the restore.
func (a *backedUpApp) awaitExactResults() {
	a.await("the application's results", func() error {
		got, updates := map[string]string{}, map[string]int{}
		for _, r := range a.read("results") {
			key, value := string(r.Key), string(r.Value)
			updates[key]++
			if !strings.HasPrefix(key, "join ") && value != strconv.Itoa(updates[key]) {
				a.t.Fatalf("update %d of %q is %s, at offset %d", updates[key], key, value, r.Offset)
			}
			got[key] = value
			if r.Value == nil {
				delete(got, key)
			}
		}
		if want := a.results(); !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}
