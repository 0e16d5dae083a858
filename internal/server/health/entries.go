package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/segment"
)

// KafkaEntry is what one writer knows about the Kafka connections that it relays.
type KafkaEntry struct {
	Writer string `json:"writer,omitempty"`
	// Listener and ExternalListener are the advertised addresses of --kafka and --kafka-external.
	// The catalog has them only while the writer owns a shard.
	Listener         string `json:"listener,omitempty"`
	ExternalListener string `json:"external_listener,omitempty"`
	// Address is where clients reach the entry.
	Address string `json:"address,omitempty"`
	// ShardPorts is --kafka-entry-shards, or 0 without --kafka-entry.
	ShardPorts      int              `json:"shard_ports"`
	FailingOwners   []FailingOwner   `json:"failing_owners,omitempty"`
	CrossingClients []CrossingClient `json:"crossing_clients,omitempty"`
}

// FailingOwner is a writer to which an entry keeps failing to relay connections.
type FailingOwner struct {
	Address string `json:"address"`
	Reason  string `json:"reason"`
	Error   string `json:"error"`
}

// CrossingClient is a client whose large messages keep crossing zones instead of going through the bucket.
type CrossingClient struct {
	Client         string `json:"client"`
	Reason         string `json:"reason"`
	Next           string `json:"next"`
	BytesPerSecond int64  `json:"bytes_per_second"`
}

// namedClients limits the clients in one problem.
const namedClients = 5

// AddEntry records a writer's Kafka addresses, and its entry unless that has nothing to report.
func (st *Status) AddEntry(e KafkaEntry) {
	if st.Kafka != nil {
		st.Kafka.addAddresses(e.Listener, e.ExternalListener)
	}
	if e.ShardPorts == 0 && len(e.CrossingClients) == 0 {
		return
	}
	i, found := slices.BinarySearchFunc(st.KafkaEntries, e, func(a, b KafkaEntry) int { return strings.Compare(a.Writer, b.Writer) })
	if !found {
		st.KafkaEntries = slices.Insert(st.KafkaEntries, i, e)
	}
}

// EntryWriters returns the addresses of the writers that may have an entry. A standby may, although it owns no shard.
func (st *Status) EntryWriters() []string {
	addresses := map[string]bool{}
	for _, listening := range st.KafkaBrokers {
		for _, address := range listening {
			addresses[address] = true
		}
	}
	for _, m := range st.Members {
		if len(st.KafkaBrokers) > 0 && m.State != memberSilent {
			addresses[m.Address] = true
		}
	}
	delete(addresses, "")
	return sorted(addresses)
}

func (st *Status) entryProblems() []Problem {
	if len(st.KafkaEntries) == 0 {
		return nil
	}
	return slices.Concat(st.PortProblems(st.openShards()), st.hopProblems(), st.crossingProblems(), st.unknownEntryProblems())
}

// PortProblems reports the entries that have too few ports for a shard count.
func (st *Status) PortProblems(shards uint32) []Problem {
	var writers []string
	fewest := int(shards)
	for _, e := range st.KafkaEntries {
		if e.ShardPorts > 0 && e.ShardPorts < int(shards) {
			writers, fewest = append(writers, e.Writer), min(fewest, e.ShardPorts)
		}
	}
	if len(writers) == 0 {
		return nil
	}
	var beyond []segment.Shard
	for shard := fewest; shard < int(shards); shard++ {
		beyond = append(beyond, segment.Shard(shard))
	}
	return []Problem{{
		fmt.Sprintf("Clients of the Kafka entry cannot use the partitions, groups and transactions of %s, because there are too few entry ports at %s.", ShardList(beyond), strings.Join(writers, ", ")),
		fmt.Sprintf("Restart every writer with --kafka-entry-shards %d or more, and open the new ports in the load balancer.", shards),
	}}
}

// hopProblems reports one problem per owner.
func (st *Status) hopProblems() (out []Problem) {
	entries, cause := map[string][]string{}, map[string]string{}
	for _, e := range st.KafkaEntries {
		for _, owner := range e.FailingOwners {
			if st.ownsShards(owner.Address) { // an entry remembers a failure for a while after the takeover
				entries[owner.Address], cause[owner.Address] = append(entries[owner.Address], e.Writer), owner.Error
			}
		}
	}
	for _, owner := range sorted(entries) {
		out = append(out, Problem{
			fmt.Sprintf("Kafka connections cannot be relayed from %s to the writer at %s: %s", strings.Join(entries[owner], ", "), owner, cause[owner]),
			"Fix the cause, or stop that writer and let another take its shards. Until then, those clients cannot use them.",
		})
	}
	return out
}

func (st *Status) ownsShards(address string) bool {
	for i := range st.Chains {
		if c := &st.Chains[i]; !c.Closed && st.MayBeOwned(c) && strings.TrimSuffix(c.Address, "/") == address {
			return true
		}
	}
	return false
}

// crossingProblems reports one problem per reason.
func (st *Status) crossingProblems() (out []Problem) {
	byReason := map[string][]CrossingClient{}
	for _, e := range st.KafkaEntries {
		for _, c := range e.CrossingClients {
			byReason[c.Reason] = append(byReason[c.Reason], c)
		}
	}
	for _, reason := range sorted(byReason) {
		out = append(out, crossingProblem(byReason[reason]))
	}
	return out
}

// crossingProblem adds up each client's traffic over the entries, and names the busiest.
func crossingProblem(clients []CrossingClient) Problem {
	var total int64
	rates := map[string]int64{}
	for _, c := range clients {
		rates[c.Client] += c.BytesPerSecond
		total += c.BytesPerSecond
	}
	names := sorted(rates)
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(rates[b], rates[a]) })
	list := strings.Join(names[:min(len(names), namedClients)], ", ")
	if len(names) > namedClients {
		list += fmt.Sprintf(" and %d more", len(names)-namedClients)
	}
	what := fmt.Sprintf("Kafka traffic keeps crossing zones at %.2f MB/s, because %s. Clients: %s.", float64(total)/1e6, clients[0].Reason, list)
	return Problem{what, "To avoid that cost, " + clients[0].Next + "."}
}

func (st *Status) unknownEntryProblems() (out []Problem) {
	for _, address := range sorted(st.UnknownEntries) {
		if _, reported := st.Silent[address]; !reported {
			out = append(out, Problem{
				fmt.Sprintf("The Kafka entry of the writer at %s could not be checked: %s", address, st.UnknownEntries[address]),
				"Check that writer's log and --advertise, then run: strandline status",
			})
		}
	}
	return out
}
