package effort

import "os"

// Exhaustive reports whether the environment has EXHAUSTIVE=1.
func Exhaustive() bool { return os.Getenv("EXHAUSTIVE") == "1" }
