package kafkaclients

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/effort"
)

// clicks produces the input of drivers/Clicks.java, and computes its results.
type clicks struct {
	*cleaningServer
	counts  map[string]int // by the key of the result
	regions map[string]string
}

const clickUsers = 12

func (c *clicks) send(topic string, records []record) {
	must(c.t, franz{}.produce(deadline(c.t), job{endpoint: c.endpoint, Topic: topic, Records: records}))
}

// click uses the same windows each time, so that every result depends on the earlier state.
func (c *clicks) click() {
	var records []record
	for i := range 600 {
		name, millis := fmt.Sprint("user", i%clickUsers), firstMillis+int64(i)*250
		records = append(records, record{Key: fmt.Append(nil, "page", i%7), Value: []byte(name), Millis: millis})
		c.count(name, millis)
	}
	c.send("clicks", records)
}

func (c *clicks) count(name string, millis int64) {
	c.counts["count "+name]++
	c.counts[fmt.Sprint("window ", name, " ", millis-millis%60_000)]++
}

// move gives every nth user a region, or none for nil.
func (c *clicks) move(nth int, region []byte) {
	var records []record
	for i := 0; i < clickUsers; i += nth {
		name := fmt.Sprint("user", i)
		records, c.regions[name] = append(records, record{Key: []byte(name), Value: region, Millis: firstMillis}), string(region)
	}
	c.send("regions", records)
}

func (c *clicks) awaitResults() {
	c.t.Helper()
	c.awaitTable("results", c.results())
}

func (c *clicks) results() map[string]string {
	want := map[string]string{}
	for key, n := range c.counts {
		want[key] = fmt.Sprint(n)
	}
	for name, region := range c.regions {
		if region != "" {
			want["join "+name] = want["count "+name] + " in " + region
		}
	}
	return want
}

// streamsUser returns a user with only the ACLs that Kafka documents for an exactly-once application
// with the ID app. It has none on the cluster.
func streamsUser(t *testing.T, superuser endpoint) endpoint {
	e := endpoint{Address: superuser.Address, Mechanism: scram512, User: "streams", Password: "secret"}
	putUser(t, superuser, e)
	permit(t, superuser, e.User,
		onName(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "clicks"),
		onName(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "regions"),
		onName(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "results"),
		onPrefix(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "app"),
		onPrefix(kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, "app"),
		onPrefix(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTransactionalId, "app"))
	return e
}

func clicksSettings(t *testing.T, app job) map[string]string {
	settings := app.javaSettings()
	maps.Copy(settings, map[string]string{
		"application.id": "app", "state.dir": t.TempDir(), "group.instance.id": "only", "processing.guarantee": "exactly_once_v2",
		// Every update reaches its changelog, and is soon cleaned.
		"statestore.cache.max.bytes": "0", "commit.interval.ms": "500", "repartition.purge.interval.ms": "500", "topic.max.compaction.lag.ms": "1",
		// After a timeout on a starved machine, records would be counted twice.
		"session.timeout.ms": "300000", "delivery.timeout.ms": "600000", "transaction.timeout.ms": "600000",
	})
	return settings
}

// TestKafkaStreams runs an application exactly-once as a user with ACLs. It then restores the
// application's state and continues at-least-once with a limited token.
func TestKafkaStreams(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	requireJava(t)
	owner, tokens := tokenFile(t, "append,read,admin")
	token, entry, _ := strings.Cut(strandline(t, "token", "new", "streams", "--scopes", "append,read,admin", "--cursors", "app",
		"--streams", "topics/app-,topics/results/", "--read-streams", "topics/clicks/,topics/regions/"), "\n")
	appendFile(t, tokens, entry)
	c := &clicks{upCleaning(t, "--token-file", tokens), map[string]int{}, map[string]string{}}
	c.Password = owner
	for _, topic := range []string{"clicks", "regions", "results"} {
		strandline(t, "topics", "create", topic, "--partitions", "2", "--dir", c.dir)
	}
	app := job{endpoint: streamsUser(t, c.endpoint), Topic: "regions", Records: numbered(1)}
	settings := clicksSettings(t, app)
	c.startProgram("Clicks", settings)
	c.move(1, []byte("north"))
	c.move(2, []byte("south"))
	c.move(3, nil)
	c.click()
	cannotChange(t, app)
	c.awaitResults()

	c.click()
	c.crash(t)
	c.click()
	c.awaitResults()
	c.await("the application to delete repartitioned records", func() error {
		partitions, err := c.partitions("app-users-repartition")
		if err == nil && partitions[0].Start+partitions[1].Start == 0 {
			err = errors.New("none is deleted")
		}
		return err
	})
	c.stopProgram()
	var kept int64
	for _, store := range []string{"counts", "windows", "regions"} {
		kept += c.awaitCleaned("app-" + store + "-changelog").records
	}

	must(t, os.RemoveAll(settings["state.dir"]))
	c.crash(t)
	app.endpoint = endpoint{Address: c.Address, Password: token}
	maps.Copy(settings, app.javaSettings())
	settings["processing.guarantee"] = "at_least_once"
	c.startProgram("Clicks", settings)
	c.click()
	cannotChange(t, app)
	c.awaitResults()
	if restored := restoredRecords(t, c.program.Log); restored != kept {
		t.Errorf("the application restored %d records, but the cleaned changelogs had %d", restored, kept)
	}
}

func restoredRecords(t *testing.T, log string) (total int64) {
	text, err := os.ReadFile(log)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		var n int64
		if _, err := fmt.Sscanf(line, "restored %d", &n); err == nil {
			total += n
		}
	}
	return total
}

// cannotChange checks that a job's user or token cannot write, trim, expire or delete its topic.
func cannotChange(t *testing.T, j job) {
	ctx := deadline(t)
	refused(t, franz{}.produce(ctx, j), "TOPIC_AUTHORIZATION_FAILED")
	c, err := franz{}.open(j)
	must(t, err)
	defer c.Close()
	trimmed, err := (&kmsg.DeleteRecordsRequest{TimeoutMillis: waitMillis, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: j.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}}).RequestWith(ctx, c)
	must(t, err)
	altered, err := setting(j.Topic, "retention.ms", "1").RequestWith(ctx, c)
	must(t, err)
	deleted, err := (&kmsg.DeleteTopicsRequest{TimeoutMillis: waitMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &j.Topic}}}).RequestWith(ctx, c)
	must(t, err)
	for _, code := range []int16{trimmed.Topics[0].Partitions[0].ErrorCode, altered.Resources[0].ErrorCode, deleted.Topics[0].ErrorCode} {
		refused(t, kerr.ErrorForCode(code), "TOPIC_AUTHORIZATION_FAILED")
	}
}

func appendFile(t *testing.T, path, text string) {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	must(t, err)
	_, err = f.WriteString(text)
	must(t, errors.Join(err, f.Close()))
}
