package rules

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// maxKafkaImporters keeps Kafka's rules from spreading through the storage core.
const maxKafkaImporters = 12

// kafkaImporters are the only files of localtier, auditor, settle and check that may import Kafka's state.
var kafkaImporters = []string{
	"internal/auditor/cleaning.go",
	"internal/auditor/summary.go",
	"internal/recovery/check/explaintransaction.go",
	"internal/recovery/check/transactions.go",
	"localtier/import.go",
	"localtier/internal/mirroring/mark.go",
	"localtier/internal/salvage/topics.go",
	"localtier/produce.go",
	"localtier/topiclog.go",
	"settle/clean.go",
	"settle/scan.go",
}

func TestOnlyListedCoreFilesImportKafkaState(t *testing.T) {
	if len(kafkaImporters) > maxKafkaImporters {
		t.Errorf("kafkaImporters has %d files, and the limit is %d; move rules to internal/kafka/stored", len(kafkaImporters), maxKafkaImporters)
	}
	importing := map[string]bool{}
	for _, file := range goFiles(t) {
		inCore := slices.Contains([]string{"localtier", "wal", "shardparts", "auditor", "settle", "check"}, layerOf(path.Dir(file)))
		if !inCore || strings.HasSuffix(file, "_test.go") {
			continue
		}
		importing[file] = slices.ContainsFunc(importsOf(t, file), isKafkaState)
		if importing[file] && !slices.Contains(kafkaImporters, file) {
			t.Errorf("%s imports Kafka's state; move the rule to internal/kafka/stored/partitions or internal/auditor/cleaner", file)
		}
	}
	for _, file := range kafkaImporters {
		if !importing[file] {
			t.Errorf("%s does not exist or does not import Kafka's state; remove it from kafkaImporters", file)
		}
	}
}

func isKafkaState(imported string) bool {
	name, isState := strings.CutPrefix(imported, module+"/internal/kafka/stored/")
	return isState && withinAny(name, "topic", "txn", "cleaned", "packing")
}

func withinAny(name string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return within(name, folder) })
}
