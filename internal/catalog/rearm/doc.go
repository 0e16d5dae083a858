// Package rearm decides, for all catalogs, what a marker keeps when it is scheduled again.
package rearm
