package prommetrics_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/prommetrics"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// seriesIn counts the series of each metric.
func seriesIn(t *testing.T, registry *prometheus.Registry) map[string]int {
	t.Helper()
	families, err := registry.Gather()
	noError(t, err)
	series := map[string]int{}
	for _, f := range families {
		series[f.GetName()] = len(f.GetMetric())
		if !strings.HasPrefix(f.GetName(), "strandline_") {
			t.Errorf("%s is for the program to register", f.GetName())
		}
	}
	return series
}

func TestMetricsLastFromOpenToClose(t *testing.T) {
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the library pushed to the program's OTLP endpoint")
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	ctx, dir, registry := t.Context(), t.TempDir(), prometheus.NewPedanticRegistry()
	open := func(label string, readOnly bool) (*strandline.DB, error) {
		metrics := prommetrics.New(prometheus.WrapRegistererWith(prometheus.Labels{"db": label}, registry))
		return strandline.Open(ctx, strandline.Options{Dir: dir, Shards: 1, ReadOnly: readOnly, Metrics: metrics})
	}
	for range 2 {
		writer, err := open("writer", false)
		noError(t, err)
		_, err = writer.Append(ctx, "s", []byte("row"))
		noError(t, errors.Join(err, writer.Flush(ctx)))
		reader, err := open("reader", true)
		noError(t, err)
		if _, err := open("writer", true); !errors.As(err, &prometheus.AlreadyRegisteredError{}) {
			t.Errorf("a second DB with the same label: %v", err)
		}
		series := seriesIn(t, registry)
		for name, least := range map[string]int{
			"build_info": 2, "ready": 1, "catalog_verb_seconds": 2, "duty_runs_total": 1, "shard_state": 1, "store_requests_total": 2,
		} {
			if got := series["strandline_"+name]; got < least {
				t.Errorf("%s has %d series, want at least %d", name, got, least)
			}
		}
		noError(t, errors.Join(reader.Close(), writer.Close()))
		if left := seriesIn(t, registry); len(left) > 0 {
			t.Errorf("left after Close: %v", left)
		}
	}
}
