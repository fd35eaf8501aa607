package assenttest

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const startTimeout = time.Minute

var (
	// findKey keeps the developer's key, which other services of the test may have.
	findKey = sync.OnceValue(func() string {
		first, _, _ := strings.Cut(os.Getenv("ASSENT_PROPAGATION_KEY"), ",")
		return cmp.Or(strings.TrimSpace(first), rand.Text()+rand.Text())
	})
	startOnce = sync.OnceValues(func() (string, error) { return startProgram(cmp.Or(os.Getenv("ASSENTD"), "assentd")) })
	// nodeInputs are kept from the garbage collector, which would close them.
	nodeInputs []io.Writer
)

func findEndpoints() (_ []string, err error) {
	endpoints := os.Getenv("ASSENT_TEST_ENDPOINTS")
	if strings.Trim(endpoints, ", ") == "" {
		endpoints, err = startOnce()
	}
	return strings.Fields(strings.ReplaceAll(endpoints, ",", " ")), err
}

// startProgram returns the endpoints of a node that ends when this process does, because its input is then closed.
func startProgram(program string) (endpoints string, err error) {
	// The log is no pipe to this process, so the node can still write to it when it ends.
	log, err := os.CreateTemp("", "assentd-*.log")
	if err != nil {
		return "", err
	}
	defer log.Close()
	_ = os.Remove(log.Name())
	node := exec.Command(program, "dev", "--port", "0", "--json", "--until-stdin-closes")
	node.Stderr = log
	input, err := node.StdinPipe()
	if err != nil {
		return "", err
	}
	output, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		return "", fmt.Errorf("assenttest: %w: put assentd on the PATH, or set ASSENTD or ASSENT_TEST_ENDPOINTS", err)
	}
	defer time.AfterFunc(startTimeout, func() { _ = node.Process.Kill() }).Stop()
	var ready struct{ Endpoints string }
	line, _ := bufio.NewReader(output).ReadBytes('\n')
	if json.Unmarshal(line, &ready) != nil || ready.Endpoints == "" {
		_ = node.Process.Kill()
		end := node.Wait()
		_, _ = log.Seek(0, io.SeekStart)
		text, _ := io.ReadAll(log)
		return "", fmt.Errorf("assenttest: %s dev has not started (%v): %s%s", program, end, line, text)
	}
	nodeInputs = append(nodeInputs, input)
	return ready.Endpoints, nil
}
