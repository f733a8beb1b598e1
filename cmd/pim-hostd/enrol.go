package main

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
)

// enrol saves the enrolment in the agent's state directory. It contacts no broker, because the agent sends the
// enrolment when it first reaches one.
func enrol(tokenFile string, keyType statement.KeyType) error {
	data, err := bounded.ReadSigned(tokenFile)
	if err != nil {
		return err
	}
	agentDir, err := openAgentDir(program.NewLog())
	if err != nil {
		return err
	}
	machineID, err := machineID()
	if err != nil {
		return err
	}

	next := "systemctl enable --now pim-hostd.socket pim-hostd.service"
	if agentDir.MayEnrolAgain() {
		next = "systemctl restart pim-hostd"
	}
	host, err := agentDir.Enrol(text.Decode(data), machineID, keyType, random)
	if err != nil {
		return err
	}

	fmt.Fprintf(stdout, "enrolled as %s%s; the enrolment is complete when a broker accepts the token\n"+
		"next: %s; then: pim-hostd doctor\n",
		host.Name, labels(host.Labels), next)
	return nil
}

// labels returns the labels as an operator types them, each after a space.
func labels(of map[string]string) string {
	var b strings.Builder
	for _, name := range lists.SortedKeys(of) {
		fmt.Fprintf(&b, " %s=%s", name, of[name])
	}
	return b.String()
}
