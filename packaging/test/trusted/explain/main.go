// Command explain prints the three lists of trusted code, and explains them. Run it at the top of the repository.
//
//	go run ./packaging/test/trusted/explain                  the lists, with their files and sizes
//	go run ./packaging/test/trusted/explain broker/prove.go  the list of each file that begins with a path, and why
//	go run ./packaging/test/trusted/explain -claims          the entry points and boundaries, with their reasons
package main

import (
	"flag"
	"fmt"
	"os"

	"pim-ssh/packaging/test/trusted"
)

func main() {
	root := flag.String("root", ".", "the top of the repository")
	claims := flag.Bool("claims", false, "print the entry points and boundaries")
	flag.Parse()
	list, err := trusted.Derive(*root)
	if err != nil {
		fmt.Fprintln(os.Stderr, "explain:", err)
		os.Exit(1)
	}

	for _, prefix := range flag.Args() {
		if err := list.PrintWhy(os.Stdout, prefix); err != nil {
			fmt.Fprintln(os.Stderr, "explain:", err)
			os.Exit(1)
		}
	}
	if *claims {
		list.PrintClaims(os.Stdout)
	} else if flag.NArg() == 0 {
		list.Print(os.Stdout)
	}
	for _, name := range list.Stale {
		fmt.Fprintln(os.Stderr, "explain: there is no", name)
	}
}
