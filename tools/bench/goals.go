package main

import "cmp"

// goal is a target that the project set itself.
type goal struct {
	Text  string
	Least float64 // 0: there is none
	Most  float64 // 0: there is none
	Value float64 // 0: it was not measured
	Holds bool
}

// judge compares the run with the goals. A goal that was not measured does not hold.
func judge(r *report) []goal {
	goals := append(append(shardGoals(r), libraryGoals(r)...), httpGoals(r)...)
	for i, g := range goals {
		goals[i].Holds = g.Value > 0 && g.Value >= g.Least && (g.Most == 0 || g.Value <= g.Most)
	}
	return goals
}

func kib(producers int) cell { return cell{1 << 10, producers} }

func rowOf(rows []row, name string, c cell) row {
	for _, x := range rows {
		if x.Peer == name && x.Cell == c {
			return x
		}
	}
	return row{}
}

func (r *report) standingOf(name string) standingRow {
	for _, x := range r.Standing {
		if x.Peer == name {
			return x
		}
	}
	return standingRow{}
}

func shardGoals(r *report) []goal {
	small := func(producers int) row { return rowOf(r.Append, peerShard, kib(producers)) }
	large := func(producers int) row { return rowOf(r.Append, peerShard, cell{64 << 10, producers}) }
	return []goal{
		{Text: "shard, 1 KiB × 1: rows/s over the best log's", Least: 1.2, Value: small(1).Ratio},
		{Text: "shard, 1 KiB × 16: rows/s over the best log's", Least: 2.5, Value: small(16).Ratio},
		{Text: "shard, 1 KiB × 256: rows/s over the best log's", Least: 1.6, Value: small(256).Ratio},
		{Text: "shard, 1 KiB × 256: CPU per row over that log's", Most: 1, Value: small(256).CPURatio},
		{Text: "shard, 1 KiB × 16: p50 over that log's", Most: 0.5, Value: small(16).P50Ratio},
		{Text: "shard, 1 KiB × 1: p50 over a bare overwrite and fdatasync", Most: 1.2, Value: small(1).BareRatio},
		{Text: "shard, 64 KiB × 1: rows/s over the best log's", Least: 1.4, Value: large(1).Ratio},
		{Text: "shard, 64 KiB × 16: rows/s over the best log's", Least: 1.4, Value: large(16).Ratio},
		{Text: "shard, 64 KiB × 256: rows/s over the best log's", Least: 1.4, Value: large(256).Ratio},
		{Text: "shard, 1 KiB × 16: allocations per row", Most: 0.5, Value: small(16).Sample.AllocsPerRow},
		{Text: "shard, 1 KiB × 256: allocations per row", Most: 0.1, Value: small(256).Sample.AllocsPerRow},
		{Text: "shard: open for append, ms", Most: 20, Value: r.standingOf(peerShard).OpenMillis},
		{Text: "shard: replay over prometheus wlog's", Least: 0.8, Value: r.standingOf(peerShard).PromRatio},
		{Text: "log alone: replay over prometheus wlog's", Least: 1.2, Value: r.standingOf(peerWAL).PromRatio},
	}
}

func libraryGoals(r *report) []goal {
	overShard := func(producers int) float64 {
		return ratio(r.of(jobAppend, peerLibrary, kib(producers)), r.of(jobAppend, peerShard, kib(producers)), rowsPerSecond)
	}
	allocs := func(producers int) float64 { return rowOf(r.Append, peerLibrary, kib(producers)).Sample.AllocsPerRow }
	return []goal{
		{Text: "DB.Append, 1 KiB × 16: rows/s over the shard's", Least: 0.8, Value: overShard(16)},
		{Text: "DB.Append, 1 KiB × 256: rows/s over the shard's", Least: 0.7, Value: overShard(256)},
		{Text: "DB.Append, 1 KiB × 16: allocations", Most: 20, Value: allocs(16)},
		{Text: "DB.Append, 1 KiB × 256: allocations", Most: 20, Value: allocs(256)},
		{
			Text: "DB.Rows of recent rows over the shard's replay", Least: 0.7,
			Value: ratio(r.of(jobRecent, peerLibrary, filledCell), r.of(jobReplay, peerShard, filledCell), rowsPerSecond),
		},
	}
}

func httpGoals(r *report) []goal {
	over := func(other string, j job, c cell, of func(sample) float64) float64 {
		return ratio(r.of(j, peerHTTP, c), r.of(j, other, c), of)
	}
	batches := func(producers int) float64 {
		redis := over(peerRedis, jobBatch, kib(producers), rowsPerSecond)
		return min(redis, cmp.Or(over(peerJetServer, jobBatch, kib(producers), rowsPerSecond), redis))
	}
	return []goal{
		{Text: "HTTP, 1 KiB × 1: rows/s over Redis's", Least: 1, Value: over(peerRedis, jobAppend, kib(1), rowsPerSecond)},
		{Text: "HTTP, 1 KiB × 16: rows/s over Redis's", Least: 1, Value: over(peerRedis, jobAppend, kib(16), rowsPerSecond)},
		{Text: "HTTP, 1 KiB × 256: rows/s over Redis's", Least: 0.7, Value: over(peerRedis, jobAppend, kib(256), rowsPerSecond)},
		{Text: "HTTP, 1 KiB × 1: server CPU over the bare handler's", Most: 1.6, Value: over(peerBareHTTP, jobAppend, kib(1), cpuPerRow)},
		{Text: "HTTP, 1 KiB × 16: server CPU over the bare handler's", Most: 1.6, Value: over(peerBareHTTP, jobAppend, kib(16), cpuPerRow)},
		{Text: "HTTP, 1 KiB × 256: server CPU over the bare handler's", Most: 1.6, Value: over(peerBareHTTP, jobAppend, kib(256), cpuPerRow)},
		{Text: "HTTP batches, 1 KiB × 1: rows/s over pipelined Redis's or JetStream's", Least: 2, Value: batches(1)},
		{Text: "HTTP batches, 1 KiB × 16: rows/s over pipelined Redis's or JetStream's", Least: 2, Value: batches(16)},
		{Text: "HTTP read of recent rows over XRANGE", Least: 1, Value: over(peerRedis, jobRecent, filledCell, rowsPerSecond)},
	}
}
