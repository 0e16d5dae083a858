//go:build unix

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/realstore"
)

const recordsPerSend = 60

// sendOTLP runs telemetrygen repeatedly against an http:// or grpc:// endpoint.
func (r *run) sendOTLP(service, endpoint string) {
	binary, err := realstore.Build(r.ctx, "telemetrygen")
	r.must(err)
	scheme, address, _ := strings.Cut(endpoint, "://")
	args := strings.Fields(fmt.Sprintf("logs --otlp-insecure --otlp-endpoint %s --otlp-http=%t --service %s --logs %d --rate 40 --batch-size 20 --timeout 60s",
		address, scheme == "http", service, recordsPerSend))
	r.every(time.Millisecond, func(*rand.Rand) {
		p, err := launch("telemetrygen", r.site.Dir(service+".log"), exec.CommandContext(r.ctx, binary, args...))
		r.must(err)
		<-p.Gone
		r.ok(p)
		r.add("records of "+service, recordsPerSend)
	})
}

// judgeOTLP requires each accepted record of a service exactly once.
func (r *report) judgeOTLP(service string, read []row) {
	distinct := map[string]bool{}
	for _, x := range read {
		distinct[x.payload] = true
	}
	if sent := r.count("records of " + service); len(read) != sent || len(distinct) != sent {
		r.complain("OTLP: %d records of %s were accepted, %d are stored, %d of them distinct", sent, service, len(read), len(distinct))
	}
}
