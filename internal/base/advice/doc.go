// Package advice builds errors whose next step depends on who reads them. A command-line user

// changes a flag, and a program that embeds Strandline changes a field of its Options.
//
// Such an error takes a [Term] as an argument of [Errorf]. Its Error method has the command line's
// wording, and [ForLibrary] has the other.
package advice
