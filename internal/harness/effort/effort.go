package effort

import (
	"os"
	"testing"
)

// SkipMessage is the reason that a test gives when it is left to the release check.
const SkipMessage = "left to make release-check"

// Parts maps parts of the release check to the functions below. A part runs every test that can reach its function.
var Parts = map[string]string{
	"exhaustive": "Exhaustive", "stores": "OtherStores", "collector": "Collector", "sweeps": "Sweep", "kafka": "KafkaEcosystem", "upgrade": "Upgrade",
}

// Exhaustive reports whether a test should run its longest variant.
func Exhaustive() bool { return InReleaseCheck() }

// InReleaseCheck reports whether the environment has EXHAUSTIVE=1, which the release check sets.
func InReleaseCheck() bool { return os.Getenv("EXHAUSTIVE") == "1" }

// Long marks a test that takes seconds, so that make test leaves it to a slower tier.
func Long(t testing.TB) {
	if testing.Short() {
		t.Skip("left to a slower tier")
	}
}

// Large marks a test of large inputs, or of a benchmark or demo. It belongs to the part exhaustive.
func Large(t testing.TB) {
	if !Exhaustive() {
		t.Skip(SkipMessage)
	}
}

// OtherStores marks a test that needs an object store server other than MinIO.
func OtherStores(t testing.TB) { leaveToReleaseCheck(t) }

// Collector marks a test that needs the OpenTelemetry Collector or telemetrygen.
func Collector(t testing.TB) { leaveToReleaseCheck(t) }

// Sweep marks a test that takes a driver or a job through every fault or interleaving.
func Sweep(t testing.TB) { leaveToReleaseCheck(t) }

// KafkaEcosystem marks a test that needs Apache Kafka's broker, tools or frameworks, or a client's own test suite.
func KafkaEcosystem(t testing.TB) { leaveToReleaseCheck(t) }

// Upgrade marks a test that builds the newest release.
func Upgrade(t testing.TB) { leaveToReleaseCheck(t) }

func leaveToReleaseCheck(t testing.TB) {
	if !InReleaseCheck() {
		t.Skip(SkipMessage)
	}
}
