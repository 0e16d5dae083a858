//go:build unix

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// firstWithTopics introduced topics, mirroring and forgotten streams. They have a data set of their
// own, so that the other one remains a deployment that uses none of them.
const firstWithTopics = "dacf8774"

// recordedTopics is what the release assigned or returned in that data set.
type recordedTopics struct {
	Producer   int64
	Member     string
	Generation int32
	Calls      []recordedCall // the topic's retention rule, a deleted topic and a forgotten stream

	marksOtherServer bool  // the release recorded the database server of mirrored rows, and this run has another
	gap              int64 // the offsets that must be skipped after the stored records
}

const (
	forgottenStream = "forgotten-Zq7"
	// Each partition has three batches: one compacted, one in a slot, and on PostgreSQL one that is only mirrored.
	publishedOrders = 2 * ordersPerBatch
	storedOrders    = 3 * ordersPerBatch
)

var (
	firstOrders     = orderOffsets{0, 1, 0, 0} // after DeleteRecords
	committedOrders = orderOffsets{1, 2, 3, 4}
)

// TestReleasedTopics is TestReleasedData for the data set of writeTopics.
func TestReleasedTopics(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	all := releases(t)
	for _, release := range all[slices.Index(all, firstWithTopics):] {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				t.Parallel()
				path := archivePath(release, engine+"-topics")
				writtenNow := *releasedBinary != "" && release == all[len(all)-1]
				if writtenNow {
					writeTopics(t, path, engine)
				}
				for name, check := range map[string]func(*dataSet, *testing.T){
					"restart": (*dataSet).restartTopics, "takeover": (*dataSet).takeOverTopics,
					"rebuild": (*dataSet).rebuildTopics, "lost catalog": (*dataSet).recoverTopics,
				} {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						d := openArchive(t, path, engine)
						d.Topics.marksOtherServer = release != firstWithTopics && !writtenNow
						check(d, t)
					})
				}
			})
		}
	}
}

func (d *dataSet) mirrors() bool { return d.engine == "postgres" }

func (d *dataSet) restartTopics(t *testing.T) {
	if d.mirrors() {
		cli(t, "", d.args("mirror", "status", "--json")...).want(t, exitOK, fmt.Sprintf(`"rows": %d,`, ordersPartitions*ordersPerBatch))
	}
	w, c := d.serveTopics(t, filepath.Join(d.dir, "writer"), storedOrders, "--shards", "auto")
	d.checkMember(t, c, nil)
	d.checkProducer(t, c)
	w.end(t)

	// Everything now comes from objects and state that this version saved.
	cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
	_, c = d.serveTopics(t, t.TempDir(), storedOrders+ordersPerBatch)
	d.checkProducer(t, c)
	d.checkConsistent(t)
}

// loseDisk expects a gap after the stored records. The catalog is a dump in another server, and
// without the old disk, nothing shows that it has all mirrored rows.
func (d *dataSet) loseDisk() {
	if d.mirrors() && d.Topics.marksOtherServer {
		d.Topics.gap = topic.LossGap
	}
}

func (d *dataSet) takeOverTopics(t *testing.T) {
	d.loseDisk()
	_, c := d.serveTopics(t, t.TempDir(), storedOrders, "--steal")
	d.checkMember(t, c, nil)
	d.checkProducer(t, c)
	d.checkConsistent(t)
}

// rebuildTopics has the previous catalog, whose mirrored rows keep their offsets.
func (d *dataSet) rebuildTopics(t *testing.T) {
	d.loseDisk()
	d.rebuild(t)
	_, c := d.serveTopics(t, t.TempDir(), storedOrders)
	d.checkMember(t, c, kerr.UnknownMemberID)
	d.checkProducer(t, c)
	d.checkConsistent(t)
}

// recoverTopics has only the bucket. Mirrored rows are lost with the catalog, and their offsets must not be reused.
func (d *dataSet) recoverTopics(t *testing.T) {
	if d.useEmptyCatalog(t); !d.mirrors() {
		d.rebuildTopics(t)
		return
	}
	d.rebuild(t)
	_, c := d.serveTopics(t, t.TempDir(), publishedOrders)
	for p := range int32(ordersPartitions) {
		if offset, err := c.sendBatch(d.Topics.Producer, p, publishedOrders); err != nil || offset < storedOrders {
			t.Errorf("partition %d continues at offset %d: %v", p, offset, err)
		}
	}
}

// serveTopics starts a writer, and checks the records below end, the group's offsets and the recorded calls.
func (d *dataSet) serveTopics(t *testing.T, disk string, end int64, flags ...string) (*running, ordersClient) {
	t.Helper()
	address := testport.Address(t)
	w := start(t, slices.Concat(d.writerArgs(disk), flags, []string{"--kafka", address})...)
	waitForShards(t, w.url, 2)
	replayCalls(t, w.url, d.Topics.Calls)
	c := newOrdersClient(t, []string{address}, kgo.ConsumeTopics(ordersTopic))
	if got := c.consume(firstOrders, end); slices.Max(got[:]) != end {
		t.Errorf("the partitions end at %v, want %d", got, end)
	}
	c.wantCommitted(committedOrders)
	return w, c
}

func (d *dataSet) checkMember(t *testing.T, c ordersClient, want error) {
	t.Helper()
	resp, err := (&kmsg.HeartbeatRequest{Group: billingGroup, MemberID: d.Topics.Member, Generation: d.Topics.Generation}).RequestWith(t.Context(), c)
	stopOnError(t, err)
	if err := kerr.ErrorForCode(resp.ErrorCode); !errors.Is(err, want) {
		t.Errorf("heartbeat of the stored member: %v, want %v", err, want)
	}
}

// checkProducer retries the release's last two batches, and continues after them.
func (d *dataSet) checkProducer(t *testing.T, c ordersClient) {
	t.Helper()
	if _, err := c.sendBatch(d.Topics.Producer, 0, 10*storedOrders); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Errorf("a gap in the sequence: %v", err)
	}
	for sequence := int32(ordersPerBatch); sequence < storedOrders; sequence += ordersPerBatch {
		c.wantBatches(d.Topics.Producer, sequence)
	}
	c.wantBatchesAt(d.Topics.Producer, storedOrders, storedOrders+d.Topics.gap)
}

// writeTopics records the newest release. Its group has a member, because an empty one would expire a week later.
func writeTopics(t *testing.T, path, engine string) {
	w := &dataSetWriter{dataSet: newDataSet(t, engine), t: t}
	w.Topics = &recordedTopics{}
	w.direct("topology", "set", "--shards", "2")
	w.direct("grace", "--read-grace", "1s", "--orphan-grace", expiresWithin.String())
	if w.mirrors() {
		w.direct("mirror", "enable", "--yes")
	}
	address := testport.Address(t)
	w.start(2, "--kafka", address)
	w.served("topics", "create", ordersTopic, "--partitions", fmt.Sprint(ordersPartitions), "--age", "876000h")
	w.served("topics", "create", "dropped")
	w.append("topics/dropped/0", "row")

	c := joinBilling(t, address)
	producer, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), c)
	stopOnError(t, err)
	w.Topics.Producer = producer.ProducerID
	c.wantBatches(producer.ProducerID, 0)
	w.forgetStream()

	// No auditor runs from here on, so only the journal has these changes in the bucket.
	c.wantBatches(producer.ProducerID, ordersPerBatch)
	c.consume(orderOffsets{}, publishedOrders)
	w.commitAndTrim(c)
	w.served("topics", "delete", "dropped")
	w.recordGet("/v1/topics/dropped", http.StatusNotFound)
	w.recordGet("/v1/streams/topics%2Fdropped%2F0/rows?from=1.1", http.StatusGone)
	w.recordGet("/v1/retention", http.StatusOK)
	w.ok(recordedCall{Method: "POST", Path: "/v1/flush"})

	c.wantBatches(producer.ProducerID, publishedOrders)
	w.kill()
	w.save(path)
}

// forgetStream also compacts all rows so far.
func (w *dataSetWriter) forgetStream() {
	last := w.append(forgottenStream, "one\ntwo")
	w.served("rm", forgottenStream, "--purge")
	eventually(w.t, "the purge ends", func() bool {
		w.settle()
		var status recordedStatus
		stopOnError(w.t, json.Unmarshal(w.direct("status", "--json"), &status))
		return status.Markers.Purge.Standing == 0 && !strings.Contains(string(w.direct("streams", "--json")), forgottenStream)
	})
	w.recordGet("/v1/streams/"+forgottenStream+"/rows", http.StatusNotFound)
	w.recordGet("/v1/streams/"+forgottenStream+"/rows?from="+last, http.StatusGone) // only the horizon shows this
}

func (w *dataSetWriter) commitAndTrim(c ordersClient) {
	var consumed []*kgo.Record
	trim := kmsg.DeleteRecordsRequestTopic{Topic: ordersTopic}
	for p := range int32(ordersPartitions) {
		consumed = append(consumed, orderAt(p, committedOrders[p]-1))
		trim.Partitions = append(trim.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: firstOrders[p]})
	}
	stopOnError(w.t, c.CommitRecords(w.t.Context(), consumed...))
	w.Topics.Member, w.Topics.Generation = c.GroupMetadata()
	_, err := c.Request(w.t.Context(), &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{trim}})
	stopOnError(w.t, err)
}

func (w *dataSetWriter) recordGet(path string, status int) {
	w.t.Helper()
	call := recordedCall{Method: "GET", Path: path}.send(w.t, w.server.url)
	if call.Status != status {
		w.t.Fatalf("%s: status %d, want %d: %s", path, call.Status, status, call.Response)
	}
	w.Topics.Calls = append(w.Topics.Calls, call)
}
