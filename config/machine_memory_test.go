package config_test

import "testing"

func TestDefaultOfInflightBytesGrowsWithTheMemory(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		yaml         string
		memory, want int64
	}{
		"a container of 512 MiB": {"", 384 << 20, 40 << 20},
		"a container of 2 GiB":   {"", 1536 << 20, 184 << 20},
		"a machine of 4 GiB":     {"", 4 << 30, 256 << 20},
		"a machine of 16 GiB":    {"", 16 << 30, 510 << 20},
		"set to the default":     {"max-inflight-bytes: 64MiB", 16 << 30, 64 << 20},
	} {
		l := mustLoad(t, input{yaml: tt.yaml})
		if l.FitMemory(tt.memory); l.Config.MaxInflightBytes != tt.want {
			t.Errorf("%s: %d bytes, want %d", name, l.Config.MaxInflightBytes, tt.want)
		}
	}
}

func TestDefaultOfRevisionKeysGrowsWithTheMemory(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64]uint64{30 << 20: 100_000, 384 << 20: 700_000, 8 << 30: 10_000_000} {
		l := mustLoad(t, input{})
		if l.FitMemory(memory); l.Config.MaxRevisionKeys != want {
			t.Errorf("%d bytes: %d keys, want %d", memory, l.Config.MaxRevisionKeys, want)
		}
	}
}

func TestDefaultOfConnectionsFollowsTheMemoryAndTheOpenFiles(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		yaml        string
		memory      int64
		files, want int
	}{
		"a container of 128 MiB": {"", 96 << 20, 1 << 20, 128 << 10 / 20},
		"a container of 16 GiB":  {"", 12 << 30, 1 << 20, 16 << 20 / 20},
		"few files":              {"", 12 << 30, 500, 500},
		"set to the default":     {"max-connections: 16384", 12 << 30, 500, 16384},
	} {
		l := mustLoad(t, input{yaml: tt.yaml})
		l.FitMemory(tt.memory)
		if l.FitOpenFiles(tt.files); l.Config.MaxConnections != tt.want {
			t.Errorf("%s: %d connections, want %d", name, l.Config.MaxConnections, tt.want)
		}
	}
}

func TestDefaultOfTheBlockCacheGrowsWithTheMemory(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64]int64{384 << 20: 0, 1536 << 20: 24 << 20, 64 << 30: 256 << 20} {
		l := mustLoad(t, input{})
		if l.FitMemory(memory); l.Config.Badger.BlockCacheBytes != want {
			t.Errorf("%d bytes: a cache of %d, want %d", memory, l.Config.Badger.BlockCacheBytes, want)
		}
	}
}

func TestOnlyTheDefaultCacheBoundsItsBlocks(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]int64{"--id=a": 128 << 20, "--badger-block-cache-size=256MiB": 0} {
		l := mustLoad(t, input{args: []string{flag}})
		l.FitMemory(64 << 30)
		if b := mustComplete(t, l.Config).Config.Badger; b.BlockCacheBytes != 256<<20 || b.MaxBlockBytes != want {
			t.Errorf("%s: a cache of %d with blocks of %d, want %d", flag, b.BlockCacheBytes, b.MaxBlockBytes, want)
		}
	}
}
