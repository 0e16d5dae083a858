package kafkaclients

import (
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var streamsTopics = []string{"clicks", "regions", "results", "app-users-repartition", "app-counts-changelog", "app-windows-changelog", "app-regions-changelog"}

// movingApp is an exactly-once Kafka Streams application that switches before the other topics.
type movingApp struct {
	clicks
	m        *migration
	login    endpoint
	stateDir string
}

func (m *migration) startStreams() *movingApp {
	a := &movingApp{
		clicks: clicks{&cleaningServer{t: m.t}, map[string]int{}, map[string]string{}},
		m:      m, login: streamsUser(m.t, m.source.endpoint), stateDir: m.t.TempDir(),
	}
	for _, topic := range streamsTopics[:3] {
		m.source.create(topic, 1)
	}
	a.startOn(m.source)
	a.move(1, []byte("north"))
	a.move(3, nil)
	return a
}

func (a *movingApp) startOn(c migrationCluster) {
	a.endpoint, a.login.Address, a.login.CA = c.endpoint, c.Address, c.CA
	settings := javaConnection(a.login)
	maps.Copy(settings, map[string]string{
		"application.id": "app", "state.dir": a.stateDir, "group.instance.id": "only", "processing.guarantee": "exactly_once_v2",
		"commit.interval.ms": "500", "repartition.purge.interval.ms": "500",
		// After a timeout on a starved machine, the application would discard its state.
		"session.timeout.ms": "1800000", "delivery.timeout.ms": "600000", "transaction.timeout.ms": "600000",
	})
	a.startProgram("Clicks", settings)
	a.click()
}

// stop waits for the exact results first.
func (a *movingApp) stop() {
	c := newMigrationCluster(a.t, a.endpoint)
	a.await("the application's results", func() error {
		got := map[string]string{}
		for _, r := range c.read(topicPartition{"results", 0}) {
			if got[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(got, string(r.Key))
			}
		}
		if want := a.results(); !maps.Equal(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
	a.stopProgram()
}

// leave replaces the wait for the session's timeout, because Streams stays in its group when it stops.
func (a *movingApp) leave(c migrationCluster) {
	resp, err := (&kmsg.LeaveGroupRequest{Group: "app", Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("only-1")}}}).RequestWith(deadline(a.t), c.client)
	must(a.t, err)
	must(a.t, kerr.ErrorForCode(resp.ErrorCode))
	must(a.t, kerr.ErrorForCode(resp.Members[0].ErrorCode))
}

// switchOver resumes the application with its local state, its unread input and the copied ACLs.
func (a *movingApp) switchOver() {
	m := a.m
	a.click()
	m.page.run(m.page.finishImport+" clicks", exitInUse, "active group (app)")
	a.leave(m.source)
	finishAsSuperuser := strings.Replace(m.page.finishImport, "strandline.properties", m.target.superuserFile(), 1)
	m.page.run(finishAsSuperuser+" --acls "+strings.Join(streamsTopics, " "), 0, a.login.User)
	m.requireSame(streamsTopics...)

	putUser(a.t, m.target.endpoint, a.login)
	a.startOn(m.target)
	log := a.program.Log
	cannotChange(a.t, job{endpoint: a.login, Topic: "regions", Records: numbered(1)})
	a.stop()
	a.leave(m.target)
	if restored := restoredRecords(a.t, log); restored != 0 {
		a.t.Errorf("the application restored %d records, although it had its state", restored)
	}
}
