package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server/health"
)

func (p writerProbe) Liveness(ctx context.Context, address string) (health.Liveness, error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, strings.TrimSuffix(address, "/")+"/healthz", http.NoBody)
	if err != nil {
		return health.Liveness{}, err
	}
	resp, err := p.transport.RoundTrip(req)
	if err != nil {
		return health.Liveness{}, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return health.Liveness{}, fmt.Errorf("/healthz returned status %d", resp.StatusCode)
	}
	return httpapi.LivenessOf(resp.Header), nil
}

func latencyLines(st *health.Status) [][]string {
	lines := [][]string{{"MEASURED BY", "CATALOG LATENCY", "BUCKET LATENCY"}}
	for _, d := range st.Dependencies {
		lines = append(lines, []string{d.Process(), health.LatencyText(d.CatalogSeconds), health.LatencyText(d.BucketSeconds)})
	}
	return lines
}
