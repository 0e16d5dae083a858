package sim

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/harness/effort"
)

func TestExemptionsAreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/internals/simulator-exemptions.md")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, row := range regexp.MustCompile(`(?m)^(\| .+ \|) [0-9]+ \|$`).FindAllSubmatch(page, -1) {
		got = append(got, string(row[1]))
	}
	for _, e := range Exemptions() {
		want = append(want, fmt.Sprintf("| %s | `%s` | %s |", e.Cause, e.Name, e.Allows))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the table's rows with a count are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// defaultDeployment returns the first run from a seed on in which the operator has set nothing.
func defaultDeployment(seed uint64, workload func(Config) Config) Config {
	for ; ; seed++ {
		if cfg := workload(Default(seed)).Recommended(); !cfg.lossless {
			return cfg
		}
	}
}

// The checker refuses every exemption there, so a run that needed one would violate its rule.
func TestNoExemptionAppliesToTheDefaultDeployment(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for name, workload := range map[string]func(Config) Config{
		"streams":      func(c Config) Config { return c },
		"topics":       Config.WithTopics,
		"transactions": func(c Config) Config { return c.WithTopics().WithTransactions() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := defaultDeployment(1, workload)
			k := &checker{sim: &Sim{cfg: cfg}, exempted: Coverage{}}
			for id, e := range exemptions {
				if k.excused(exemptionID(id), true) {
					t.Errorf("the checker allows %s", e.Name)
				}
			}
			synctest.Test(t, func(t *testing.T) {
				if r := Run(cfg); r.Err() != nil || len(r.Exemptions) > 0 {
					t.Errorf("seed %d used the exemptions %v: %v", cfg.Seed, r.Exemptions, r.Err())
				}
			})
		})
	}
}
