package sim

import (
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
)

// Plant is a bug that is put into a run on purpose: the run has to notice it by one of
// the rules named. A simulator that does not is blind there, whatever its seeds say.
type Plant struct {
	Name string
	// Rules are those that may notice it, as findings name them.
	Rules []Rule
	// plant wires it, with a state of its own for each run.
	plant func(cfg *Config)
	// tune makes what the bug needs frequent; nil: the run is as it is. The run without the
	// bug has it as well.
	tune func(cfg *Config)
}

// Tuned is the run of cfg as the plant wants it, without the bug.
func (p Plant) Tuned(cfg Config) Config {
	if p.tune != nil {
		p.tune(&cfg)
	}
	return cfg
}

// IsTuned says whether Tuned changes anything.
func (p Plant) IsTuned() bool { return p.tune != nil }

// In is the run of cfg with the bug in it.
func (p Plant) In(cfg Config) Config {
	cfg = p.Tuned(cfg)
	p.plant(&cfg)
	return cfg
}

// Caught gives the finding that noticed the bug, by a rule that should have.
func (p Plant) Caught(r *Result) (finding string, ok bool) {
	for _, f := range r.Findings {
		if slices.Contains(p.Rules, f.Rule) {
			return f.String(), true
		}
	}
	return "", false
}

// Plants are all of them: bugs of the catalog's guards, of processes that misread the
// catalog, of processes that misread the bucket or a set of two, of auditors under a catalog that was rolled back, and of writers and their disks.
func Plants() []Plant {
	return slices.Concat(guardPlants(), catalogPlants(), storePlants(), lossPlants(), rollbackPlants(), recoveryPlants(), journalPlants(), diskPlants(), autoPlants(), reshardPlants(), continuityPlants(), strandedPlants(), brokerPlants(), prefixPlants(), deletePlants(), idlePlants(), erasurePlants(), forgetPlants(), mirrorPlants(), outagePlants(), topicPlants(), cleaningPlants(), transactionPlants(), maintenancePlants(), importPlants(), relayPlants(), backupPlants(), bucketReadPlants())
}

// guardPlants are guards that the catalog does not ask; memory.Guard says what goes wrong.
func guardPlants() []Plant {
	skip := func(name string, rules []Rule, guards ...memory.Guard) Plant {
		return Plant{Name: name, Rules: rules, plant: func(cfg *Config) { cfg.skip(guards...) }}
	}
	return []Plant{
		skip("delete without grace", []Rule{"I4"}, memory.ReadGrace),
		{Name: "judge without condemn", Rules: []Rule{ruleCondemn}, tune: scripted(orphanDeleted), plant: func(cfg *Config) {
			cfg.skip(memory.Condemned)
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return trusting(c) }
		}},
		skip("commit whatever became of its intent", []Rule{"I2"}, memory.CommitIntent).in(scripted(commitAfterOrphanDeleted)),
		skip("commit over refs that changed", []Rule{"I1", "I2"}, memory.CommitRefs).in(scripted(commitAfterAnotherCompaction)),
		skip("key re-used after burning", []Rule{"I2", "referee"}, memory.BurnedKey).in(scripted(compactionAfterOrphanDeleted)),
		skip("commit without watchers", []Rule{"I3", "I5"}, memory.Watch),
		skip("walk by first seq", []Rule{"I1"}, memory.FirstSeq),
		skip("trim lowers live_from", []Rule{"I6"}, memory.LiveFrom).in(scripted(trimsOutOfOrder)),
	}
}

func (p Plant) in(tune func(*Config)) Plant {
	p.tune = tune
	return p
}

// embedded is for a bug that a separate catalog makes harmless. Its owners may acknowledge a slot and upload
// the next before the absorb, and each resumed term begins with a slot.
func (p Plant) embedded() Plant {
	return p.in(func(cfg *Config) { *cfg = p.Tuned(*cfg).WithEmbeddedCatalog() })
}

// skip has the catalog not ask guards.
func (cfg *Config) skip(guards ...memory.Guard) {
	cfg.Hooks.Skip = map[memory.Guard]bool{}
	for _, g := range guards {
		cfg.Hooks.Skip[g] = true
	}
}
