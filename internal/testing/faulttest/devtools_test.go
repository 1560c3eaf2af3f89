package faulttest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// chromiumArgs returns the arguments of a headless Chromium that can reach only 127.0.0.1.
func chromiumArgs(home string) []string {
	return []string{
		"--user-data-dir=" + home, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--disable-extensions",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--disable-breakpad", "--disable-features=MediaRouter",
	}
}

// object is the JSON of the parameters of a command, whose types differ from field to field.
type object map[string]any

// devtoolsMessage is a response, which has an ID, or an event.
type devtoolsMessage struct {
	ID             int
	Method         string
	Params, Result json.RawMessage
	Error          *struct{ Message string }
}

// devtools drives a Chromium through its DevTools protocol on a pipe, so no port is opened. One goroutine at a time may use it.
type devtools struct {
	commands io.Writer
	session  string // of the page that gets the commands
	lastID   int

	mu        sync.Mutex
	responses map[int]chan devtoolsMessage
}

// startDevtools starts Chromium with more arguments, and attaches to its empty page. Another goroutine calls onEvent.
func startDevtools(t *testing.T, onEvent func(method string, params json.RawMessage), args ...string) *devtools {
	t.Helper()
	bin := program(t, "chromium", "chromium-browser")
	home, err := os.MkdirTemp(work, "chromium") // not t.TempDir, because its processes end one by one
	must(t, err)
	theirInput, commands, err := os.Pipe()
	must(t, err)
	messages, theirOutput, err := os.Pipe()
	must(t, err)
	cmd := exec.Command(bin, append(append(chromiumArgs(home), args...), "--remote-debugging-pipe", "about:blank")...)
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "HOME="+home), []*os.File{theirInput, theirOutput}
	must(t, cmd.Start())
	theirInput.Close()
	theirOutput.Close()

	d := &devtools{commands: commands, responses: map[int]chan devtoolsMessage{}}
	var reading sync.WaitGroup
	reading.Go(func() { d.read(messages, onEvent) })
	t.Cleanup(func() {
		commands.Close() // Chromium exits at the end of its input, and so also if this process dies
		defer time.AfterFunc(30*time.Second, func() { cmd.Process.Kill() }).Stop()
		cmd.Wait()
		messages.Close()
		reading.Wait()
	})
	var page struct{ TargetID, SessionID string }
	must(t, d.call("Target.createTarget", object{"url": "about:blank"}, &page))
	must(t, d.call("Target.attachToTarget", object{"targetId": page.TargetID, "flatten": true}, &page))
	d.session = page.SessionID
	return d
}

func (d *devtools) read(messages io.Reader, onEvent func(string, json.RawMessage)) {
	for r := bufio.NewReader(messages); ; {
		var m devtoolsMessage
		if data, err := r.ReadBytes(0); err != nil || json.Unmarshal(data[:len(data)-1], &m) != nil {
			return // call reports that no response comes
		}
		d.mu.Lock()
		response := d.responses[m.ID]
		delete(d.responses, m.ID)
		d.mu.Unlock()
		if response != nil {
			response <- m
		} else {
			onEvent(m.Method, m.Params)
		}
	}
}

// call executes a command, and decodes its response into result unless that is nil.
func (d *devtools) call(method string, params object, result any) error {
	d.lastID++
	command, response := object{"id": d.lastID, "method": method, "params": params}, make(chan devtoolsMessage, 1)
	if d.session != "" {
		command["sessionId"] = d.session
	}
	d.mu.Lock()
	d.responses[d.lastID] = response
	d.mu.Unlock()
	data, err := json.Marshal(command)
	if err == nil {
		_, err = d.commands.Write(append(data, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case m := <-response:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(2 * time.Minute):
		return fmt.Errorf("%s: Chromium does not respond", method)
	}
}
