//go:build unix

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
)

// apachePlatform is three Apache Kafka brokers that are also the controllers.
type apachePlatform struct {
	*gameDay
	quorumState string // the file in which the first broker names the active controller
}

func (g *gameDay) startApache() {
	var gates []*Gate
	quorum := apachekafka.Quorum{Size: 3, Proxy: func(controller string) string {
		gate := g.openGate(controller)
		gates = append(gates, gate)
		return gate.Address()
	}}
	brokers, err := g.java.StartCluster(g.ctx, g.site.dir, quorum, javaOptions("warn"), map[string]string{
		"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "min.insync.replicas": "2",
		"offsets.topic.num.partitions": fmt.Sprint(gameShards), "transaction.state.log.num.partitions": fmt.Sprint(gameShards),
		"broker.session.timeout.ms": "9000", // Kafka's default, which StartCluster would raise
	})
	for i, b := range brokers {
		h := &host{run: g.run, name: fmt.Sprint("broker-", i+1), kafkaAddress: b.Address, wipe: b.Format, catalog: []*Gate{gates[i]}}
		h.command = func() *exec.Cmd { return exec.Command(b.Command[0], b.Command[1:]...) }
		h.supervise(&Process{Process: b.Process, out: &transcript{}})
		g.brokers = append(g.brokers, h)
	}
	g.must(err)
	g.theirs = &apachePlatform{g, filepath.Join(brokers[0].Data, "__cluster_metadata-0", "quorum-state")}
	g.platform, g.hosts = g.theirs, g.brokers
}

func (k *apachePlatform) balanced() bool {
	return k.app.request("restore-leaders", 10*time.Second) == nil
}

// controller returns the index of the active controller.
func (k *apachePlatform) controller() int {
	var state struct{ LeaderID int }
	k.until("a controller is active", func() (bool, error) {
		text, err := os.ReadFile(k.quorumState)
		if err != nil {
			return false, err
		}
		err = json.Unmarshal(text, &state)
		return state.LeaderID > 0, err
	})
	return state.LeaderID - 1
}

// victim avoids the active controller, whose counterpart is the database.
func (k *apachePlatform) victim() *host { return k.brokers[(k.controller()+1)%len(k.brokers)] }

// stop waits for all replicas first, as an operator would.
func (k *apachePlatform) stop(h *host) {
	k.within(patience, time.Second, k.balanced)
	h.stop()
}

func (k *apachePlatform) inspect(*outcome) {
	if !k.within(patience, time.Second, k.balanced) {
		k.fault("needs a person", "partitions stay under-replicated")
	}
}
