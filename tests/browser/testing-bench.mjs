// A released manual names this path, so it stays as another name for the benchmark.
import '../bench/browser/testing-bench.mjs'
