package certname

import (
	"encoding/asn1"
	"encoding/hex"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
)

var classPath = flag.String("kafka-classpath", "", "compare names with those from this kafka-clients jar, on Java 17")

// compareWithKafka checks the examples, and random ones, against Kafka's own classes.
func compareWithKafka(t *testing.T, all []example) {
	all = append(all, randomExamples(5000)...)
	var input strings.Builder
	for _, e := range all {
		fmt.Fprintf(&input, "%x %x\n", e.rules, e.subject)
	}
	java := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", *classPath, "testdata/Names.java")
	java.Stdin, java.Stderr = strings.NewReader(input.String()), os.Stderr
	output, err := java.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(output), "\n")
	named := 0
	for i, e := range all {
		want, err := hex.DecodeString(lines[i])
		if err != nil {
			t.Fatal(err)
		}
		if got, err := e.name(); got != string(want) {
			t.Errorf("%s on %q: got %q (%v), but Kafka gives %q", e.rules, e.subject, got, err, want)
		}
		if len(want) > 0 {
			named++
		}
	}
	t.Logf("Kafka named %d of %d examples", named, len(all))
}

func randomExamples(count int) []example {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(most int, parts ...string) string {
		var out strings.Builder
		for range 1 + random.IntN(most) {
			out.WriteString(parts[random.IntN(len(parts))])
		}
		return out.String()
	}
	value := func() string {
		return pick(5, "a", "B", "7", "é", "ß", "İ", " ", ",", "=", "#", `\`, "/", "$", "\x00", "\xfc")
	}
	all := make([]example, count)
	for i := range all {
		source := pick(1, "(.*)", "(.*?)", "^CN=([^,]*)", "(?i)cn=(a|b)?") + pick(3, ".*", "(.*?)", ",O=", "$", `(\w+)`, `\s?`, "(.+)", "|")
		template := pick(3, "$0", "$1", "$17", "x", `\/`, `\$`, ",") + pick(1, "", "$2")
		all[i].rules = "RULE:" + source + "/" + template + "/" + pick(1, "", "L", "U") + pick(1, "", ", DEFAULT")
		all[i].subject = subjectOf(rdn(text(oidO, value())), rdn(typed(oidCN, asn1.TagT61String, value())))
	}
	return all
}
