//go:build unix

package apachekafka

import (
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

//go:embed pom.xml
var pom []byte

// Java runs the classes in Kafka's jars and those that Compile built.
type Java struct{ jars, dir string }

// Compile builds Java sources into dir, which also holds the JVMs' temporary files.
func Compile(dir string, sources ...string) (Java, error) { return CompileWith(pom, dir, sources...) }

// CompileWith is Compile with the jars of another Maven project.
func CompileWith(pom []byte, dir string, sources ...string) (Java, error) {
	jars, err := DownloadJars(pom, dir)
	if err != nil {
		return Java{}, err
	}
	j := Java{jars: jars + "/*", dir: dir}
	return j, Run(append([]string{"javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", j.jars, "-d", dir}, sources...)...)
}

// DownloadJars returns the directory with the dependencies of a Maven project.
func DownloadJars(pom []byte, scratch string) (dir string, _ error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(cache, "strandline", fmt.Sprintf("kafka-%.6x", sha256.Sum256(pom)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	project, partial := filepath.Join(scratch, "pom.xml"), fmt.Sprint(dir, ".", os.Getpid())
	if err := os.WriteFile(project, pom, 0o600); err != nil {
		return "", err
	}
	if err := Run("mvn", "-q", "-B", "-f", project, "dependency:copy-dependencies", "-DoutputDirectory="+partial); err != nil {
		return "", errors.Join(err, os.RemoveAll(partial))
	}
	if err = os.Rename(partial, dir); errors.Is(err, os.ErrExist) { // another run was faster
		err = os.RemoveAll(partial)
	}
	return dir, err
}

// JarDirectory returns the directory of the downloaded jars.
func (j Java) JarDirectory() string { return filepath.Dir(j.jars) }

// QuickStart returns the options of a JVM that starts quickly, at the cost of peak speed.
func QuickStart() []string {
	return []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xms256m", "-Xmx1g"}
}

// Command returns the command line for the JVM's options, a main class and its arguments.
func (j Java) Command(options []string, args ...string) []string {
	return slices.Concat([]string{
		"java", "-XX:-UsePerfData", "-cp", j.jars + ":" + j.dir, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-Djava.io.tmpdir=" + j.dir,
	}, options, args)
}

// Run runs a command, and includes its output in the error if it fails.
func Run(command ...string) error {
	if output, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command[0], err, output)
	}
	return nil
}

// WriteProperties writes a properties file in dir.
func WriteProperties(dir string, settings map[string]string) (path string, _ error) {
	var text []byte
	for name, value := range settings {
		text = fmt.Appendf(text, "%s=%s\n", name, value)
	}
	path = filepath.Join(dir, "settings.properties")
	return path, os.WriteFile(path, text, 0o600)
}
