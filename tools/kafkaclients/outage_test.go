package kafkaclients

import (
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// managedFailover is longer than the default delivery timeout of Java's producer.
const managedFailover = 130 * time.Second

// TestGuideSettingsOutlastAFailover stops the database while clients run with the production guide's settings.
func TestGuideSettingsOutlastAFailover(t *testing.T) {
	t.Parallel()
	skipWithout(t, "java", javaProbe)
	skipWithout(t, "kcat", []string{"kcat", "-V"})
	database := pgserver.Start(t, pgserver.Options{NoSync: true})
	deployment := deploymentOn(t, database.DSN())
	s := serve(t, "", append([]string{"writer", "--dir", t.TempDir(), "--shards", "auto"}, deployment...)...)
	strandline(t, append([]string{"mirror", "enable", "--yes"}, deployment...)...)
	s.newTopic(t, streamedTopic, 1)
	s.newTopic(t, transactedTopic, 1)

	java := job{endpoint: s.endpoint, Topic: streamedTopic, clientSettings: failoverSettings(t, "Java")}
	librdkafka := job{endpoint: s.endpoint, Topic: streamedTopic, Faults: true, clientSettings: failoverSettings(t, "librdkafka")}
	load := &faultLoad{t: t, feeds: map[string]*feed{
		"java": startFeed(t, "java", javaClient{}, java),
		"kcat": startFeed(t, "kcat", kcat{}, librdkafka),
	}}
	transaction := java
	transaction.Topic, transaction.TransactionalID, transaction.Records = transactedTopic, "waits", numbered(3)
	java.Group, librdkafka.Group = "java", "kcat"
	load.groups = map[string]*consumer{"java": startConsumer(t, javaClient{}, java), "kcat": startConsumer(t, kcat{}, librdkafka)}
	load.awaitGroups(load.fed(feedKeys))

	must(t, database.Kill())
	var transacting sync.WaitGroup
	t.Cleanup(transacting.Wait)
	transacting.Go(func() {
		if err := (javaClient{}).produce(t.Context(), transaction); err != nil {
			t.Errorf("the transaction that began in the outage failed: %v", err)
		}
	})
	time.Sleep(managedFailover)
	must(t, database.Restart(t.Context()))

	transacting.Wait()
	sameRecords(t, s.cat(t, transactedTopic), transaction.Records)
	for _, f := range load.feeds {
		f.stop()
	}
	sent := load.fed(0)
	load.awaitGroups(sent)
	var stored []string
	for _, r := range s.cat(t, streamedTopic) {
		stored = append(stored, string(r.Value))
	}
	slices.Sort(sent)
	slices.Sort(stored)
	if !slices.Equal(stored, sent) {
		t.Errorf("the %d stored records differ from the %d that were sent", len(stored), len(sent))
	}
}

// failoverSettings reads one client's rows of the guide's table.
func failoverSettings(t *testing.T, client string) map[string]string {
	t.Helper()
	row := regexp.MustCompile(`(?m)^\| ` + client + " \\| `([a-z.]+)=(\\w+)`")
	settings := map[string]string{}
	for _, match := range row.FindAllStringSubmatch(fileText(t, "../../docs/guides/kafka-tuning.md"), -1) {
		settings[match[1]] = match[2]
	}
	if len(settings) == 0 {
		t.Fatalf("the tuning guide has no settings for %s", client)
	}
	return settings
}
