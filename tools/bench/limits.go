package main

import "strconv"

// limits prints the ratios that separate Strandline's own cost from that of net/http and the disk.
func (r *report) limits(p *page) {
	rows := [][]string{{"rows/s of", "over those of", "producers", "measured"}}
	for _, pair := range []struct{ name, other string }{
		{peerSyncingHTTP, peerRedis},
		{peerHTTP, peerSyncingHTTP},
		{peerUploadingShard, peerShard},
		{peerLibrary, peerUploadingShard},
	} {
		for _, producers := range r.Settings.Producers {
			c := kib(producers)
			value := ratio(r.of(jobAppend, pair.name, c), r.of(jobAppend, pair.other, c), rowsPerSecond)
			if value > 0 {
				rows = append(rows, []string{pair.name, pair.other, strconv.Itoa(producers), short(value)})
			}
		}
	}
	if len(rows) == 1 {
		return
	}
	p.line("### Limits of this machine, with 1 KiB records\n")
	p.table(rows)
}
