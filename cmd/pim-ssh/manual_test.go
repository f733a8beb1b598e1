package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestManualNamesEveryCommandAndFlag(t *testing.T) {
	text, err := os.ReadFile("../../packaging/man/pim-ssh.1")
	if err != nil {
		t.Fatal(err)
	}
	manual := strings.NewReplacer("Fl -", "--", "Cm ", "", " Ns", "").Replace(string(text))
	root := commands(realEnv())
	walk(root, func(cmd *cobra.Command) {
		words := strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
		if !strings.Contains(manual, ".It "+words) {
			t.Errorf("the manual does not name %s", words)
		}
		cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Name != "help" && flag.Name != "output" && !strings.Contains(manual, "--"+flag.Name) {
				t.Errorf("the manual does not name %s --%s", words, flag.Name)
			}
		})
	})
}

// pflag aligns the columns by bytes, so a letter of several bytes shifts them.
func TestHelpNamesTheArgumentOfEachFlag(t *testing.T) {
	walk(commands(realEnv()), func(cmd *cobra.Command) {
		cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
			name, _ := pflag.UnquoteUsage(flag)
			if slices.Contains([]string{"string", "strings", "int", "uint"}, name) || len(name) > len([]rune(name)) {
				t.Errorf("%s --%s %s: want an ASCII word for its argument", cmd.CommandPath(), flag.Name, name)
			}
		})
	})
}

func TestManualNamesNothingElse(t *testing.T) {
	text, err := os.ReadFile("../../packaging/man/pim-ssh.1")
	if err != nil {
		t.Fatal(err)
	}
	manual, _, _ := strings.Cut(string(text), ".Sh ENVIRONMENT")
	root := commands(realEnv())
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	entries := regexp.MustCompile(`(?m)^\.It Cm ([a-z -]+[a-z])(.*)$`).FindAllStringSubmatch(manual, -1)
	if len(entries) < 20 {
		t.Fatalf("the manual has %d commands", len(entries))
	}
	flag := regexp.MustCompile(`Fl -([a-z-]+)`)
	for _, entry := range entries {
		cmd, rest, err := root.Find(strings.Fields(entry[1]))
		if err != nil || len(rest) > 0 || cmd == root {
			t.Errorf("the manual names %s, which is not there", entry[1])
			continue
		}
		for _, name := range flag.FindAllStringSubmatch(entry[2], -1) {
			if cmd.Flag(name[1]) == nil {
				t.Errorf("the manual names %s --%s, which is not there", entry[1], name[1])
			}
		}
	}
}

// walk visits every command that can be run.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	for _, child := range cmd.Commands() {
		if child.HasSubCommands() {
			walk(child, visit)
			continue
		}
		visit(child)
	}
}

func TestBreakGlassManualIsCorrect(t *testing.T) {
	text, err := os.ReadFile("../../packaging/man/pim-ssh-breakglass.7")
	if err != nil {
		t.Fatal(err)
	}
	root := commands(realEnv())
	typed := regexp.MustCompile(`(?m)^(?:\.Li )?pim-ssh ((?:breakglass |policy )?[a-z]+)(.*)$`).
		FindAllStringSubmatch(string(text), -1)
	if len(typed) < 8 {
		t.Fatalf("the manual has %d commands", len(typed))
	}
	for _, line := range typed {
		cmd, rest, err := root.Find(strings.Fields(line[1]))
		if err != nil || len(rest) > 0 {
			t.Errorf("the manual names %s, which is not there", line[1])
			continue
		}
		command, _, _ := strings.Cut(line[2], "#")
		for _, flag := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(command, -1) {
			if cmd.Flag(flag[1]) == nil {
				t.Errorf("the manual names %s --%s, which is not there", line[1], flag[1])
			}
		}
	}
}
