"""Other engines, for `bailiwick bench ann --peers crates/ann/bench/peers.py`.

Needs numpy and any of: pip install scann hnswlib faiss-cpu usearch
(hnswlib compiles for the processor it is installed on.) An engine that is not installed is left out.

Reads one request a line from standard input and writes one reply a line, both as JSON:
  {"op": "load", "folder", "width", "metric", "cases", "k"}   -> {"engines": [names]}
  {"op": "build", "engine"}                                   -> {"bytes": a vector, "cpu_s"}
  {"op": "search", "engine", "case", "ef", "queries"}         -> {"cpu_us": all queries, "found"}
Each search is one batch call on one thread; `cpu_us` is the processor time of that call alone.
ANN_PEERS="hnswlib,faiss HNSW16" in the environment runs only these two engines.

Each engine gets filters in its own form. faiss takes a bitmap. hnswlib takes a function. The function is compiled here
if `pip install pybind11` and g++ are available, so that no Python runs within a search. ScaNN and usearch take no
filter in Python. `faiss Flat` gets a list of the matching rows and compares only these, as a caller with such lists
could do.
"""
import json, os, subprocess, sys, sysconfig, tempfile, time, timeit

for name in ("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS"):
    os.environ.setdefault(name, "1")
import numpy as np

BUILD_THREADS = 2
NATIVE_FILTER = r"""
#include <pybind11/functional.h>
#include <pybind11/numpy.h>
static const unsigned char *mask;
static bool allows(size_t row) { return mask[row] != 0; }
PYBIND11_MODULE(peers_filter, m) {
    m.def("allows", &allows);
    m.def("use", [](pybind11::array_t<unsigned char> bytes) { mask = bytes.data(); });
}
"""


def native_filter():
    """A filter that hnswlib calls without Python in between; None if it can't be compiled."""
    try:
        import pybind11
        folder = tempfile.mkdtemp()
        source = os.path.join(folder, "peers_filter.cpp")
        out = os.path.join(folder, "peers_filter" + sysconfig.get_config_var("EXT_SUFFIX"))
        with open(source, "w") as file:
            file.write(NATIVE_FILTER)
        includes = ["-I" + pybind11.get_include(), "-I" + sysconfig.get_path("include")]
        subprocess.run(["g++", "-O3", "-shared", "-fPIC", "-std=c++17", source, "-o", out] + includes, check=True)
        sys.path.append(folder)
        import peers_filter
        return peers_filter
    except (ImportError, OSError, subprocess.CalledProcessError) as error:
        print(f"hnswlib filters through Python: {error}", file=sys.stderr)
        return None


class Hnswlib:
    name = "hnswlib"

    def __init__(self, data):
        import hnswlib
        space = {"cosine": "ip", "ip": "ip", "l2": "l2"}[data.metric]
        self.index = hnswlib.Index(space=space, dim=data.width)
        self.index.init_index(max_elements=len(data.base), M=16, ef_construction=200, random_seed=1)
        self.index.add_items(data.base, np.arange(len(data.base)), num_threads=BUILD_THREADS)
        self.index.set_num_threads(1)
        self.bytes = self.index.index_file_size() / len(data.base)
        self.filter = native_filter()

    def search(self, queries, k, ef, mask):
        self.index.set_ef(max(ef, k))
        if mask is None:
            return lambda: self.index.knn_query(queries, k=k, num_threads=1)[0]
        if self.filter is not None:
            self.mask = mask.astype(np.uint8)
            self.filter.use(self.mask)
            return lambda: self.index.knn_query(queries, k=k, num_threads=1, filter=self.filter.allows)[0]
        allowed = mask.tolist()
        return lambda: self.index.knn_query(queries, k=k, num_threads=1, filter=lambda i: allowed[i])[0]


class Faiss:
    def build(self, data, text):
        import faiss
        faiss.omp_set_num_threads(BUILD_THREADS)
        metric = faiss.METRIC_L2 if data.metric == "l2" else faiss.METRIC_INNER_PRODUCT
        self.index = faiss.index_factory(data.width, text, metric)
        return faiss

    def done(self, faiss, data):
        self.bytes = len(faiss.serialize_index(self.index)) / len(data.base)
        faiss.omp_set_num_threads(1)
        self.faiss = faiss


class FaissHnsw(Faiss):
    name = "faiss HNSW16"

    def __init__(self, data):
        faiss = self.build(data, "HNSW16")
        self.index.hnsw.efConstruction = 200
        self.index.add(data.base)
        self.done(faiss, data)

    def search(self, queries, k, ef, mask):
        selector = None if mask is None else self.faiss.IDSelectorBitmap(np.packbits(mask, bitorder="little"))
        params = self.faiss.SearchParametersHNSW(efSearch=max(ef, k), sel=selector)
        return lambda: self.index.search(queries, k, params=params)[1]


class FaissFastScan(Faiss):
    name = "faiss IVF PQ4fs"

    def __init__(self, data):
        n = len(data.base)
        lists = 1024 if n >= 100_000 else 256
        faiss = self.build(data, f"IVF{lists},PQ{data.width // 2}x4fs,RFlat")
        self.index.train(data.base)
        self.index.add(data.base)
        self.done(faiss, data)

    def search(self, queries, k, ef, mask):
        if mask is not None:
            return None
        f = self.faiss
        inner = f.IVFSearchParameters(nprobe=max(1, ef // 8))
        params = f.IndexRefineSearchParameters(k_factor=max(2.0, ef / 10), base_index_params=inner)
        return lambda: self.index.search(queries, k, params=params)[1]


class FaissFlat(Faiss):
    name = "faiss Flat"

    def __init__(self, data):
        faiss = self.build(data, "Flat")
        self.index.add(data.base)
        self.done(faiss, data)

    def search(self, queries, k, ef, mask):
        if mask is None:
            return None
        params = self.faiss.SearchParameters(sel=self.faiss.IDSelectorArray(np.flatnonzero(mask)))
        return lambda: self.index.search(queries, k, params=params)[1]


class Usearch:
    def __init__(self, data):
        from usearch.index import Index
        self.index = Index(ndim=data.width, metric={"cosine": "cos", "ip": "ip", "l2": "l2sq"}[data.metric],
                           dtype=self.dtype, connectivity=16, expansion_add=128)
        self.index.add(np.arange(len(data.base)), data.base, threads=BUILD_THREADS)
        self.bytes = self.index.memory_usage / len(data.base)

    def search(self, queries, k, ef, mask):
        if mask is not None:
            return None
        self.index.expansion_search = max(ef, k)
        return lambda: self.index.search(queries, k, threads=1).keys


class UsearchF32(Usearch):
    name, dtype = "usearch f32", "f32"


class UsearchI8(Usearch):
    name, dtype = "usearch i8", "i8"


class Scann:
    """A tree, asymmetric hashing of two values a block, and exact reordering, as ScaNN's makers recommend.

    A search has two settings: the leaves searched and the candidates reordered. So `ef` only names a recall: the highest
    of RECALLS up to 1 - 2 / ef. A sweep over the benchmark's own queries finds the fastest pair that reaches it.
    """
    name, leaves_factor, soar_lambda, threshold = "ScaNN", 1, None, 0.2
    RECALLS = (0.8, 0.85, 0.9, 0.925, 0.95, 0.97, 0.98, 0.99, 0.995, 0.998)
    REORDERED = (15, 20, 25, 30, 40, 50, 65, 80, 100, 140, 200, 300)

    def __init__(self, data):
        import scann
        self.data, self.settings = data, None
        self.leaves = round(self.leaves_factor * len(data.base) ** 0.5)
        is_dot = data.metric != "l2"
        builder = scann.scann_ops_pybind.builder(data.base, data.k, "dot_product" if is_dot else "squared_l2")
        builder.tree(self.leaves, 1, training_sample_size=250_000, min_partition_size=10, quantize_centroids=True,
                     spherical=data.metric == "cosine", soar_lambda=self.soar_lambda if is_dot else None)
        builder.score_ah(2, anisotropic_quantization_threshold=self.threshold if is_dot else float("nan"))
        self.index = builder.reorder(100).set_n_training_threads(BUILD_THREADS).build()

    @property
    def bytes(self):
        with tempfile.TemporaryDirectory() as folder:
            self.index.serialize(folder)
            return sum(file.stat().st_size for file in os.scandir(folder)) / len(self.data.base)

    def find(self, queries, leaves, reordered):
        return self.index.search_batched(queries, self.data.k, reordered, leaves)[0]

    def least_seconds(self, pair):
        return min(timeit.repeat(lambda: self.find(self.data.queries, *pair), timer=time.process_time, number=1, repeat=3))

    def sweep(self):
        """Returns the fastest pair of settings for each recall that any pair reaches."""
        truth = self.data.exact_answers()
        pairs = {recall: {} for recall in self.RECALLS}
        ladder = sorted({round(self.leaves ** (step / 80)) for step in range(81)})
        for reordered in self.REORDERED:
            seen = []
            for leaves in ladder:
                found = self.find(self.data.queries, leaves, reordered)
                seen.append((truth[:, :, None] == found[:, None, :]).any(axis=2).mean())
                for recall in (recall for recall in self.RECALLS if seen[-1] >= recall):
                    pairs[recall].setdefault(leaves, reordered)
                # More leaves no longer help: too few candidates are reordered.
                if seen[-1] >= self.RECALLS[-1] or len(seen) > 5 and seen[-1] - seen[-6] < 0.0005:
                    break
        best = {}
        for recall, reaching in pairs.items():
            # Of the pairs with equal candidates, the one with the fewest leaves is the fastest.
            fewest = {reordered: leaves for leaves, reordered in sorted(reaching.items(), reverse=True)}
            if fewest:
                best[recall] = min(((leaves, reordered) for reordered, leaves in fewest.items()), key=self.least_seconds)
        print(f"{self.name}, {self.leaves} leaves; recall: (searched, reordered) {best}", file=sys.stderr)
        return best

    def search(self, queries, k, ef, mask):
        if mask is not None:
            return None
        if self.settings is None:
            self.settings = self.sweep()
        pair = self.settings.get(max((r for r in self.RECALLS if r <= 1 - 2 / ef + 1e-9), default=self.RECALLS[0]))
        return pair and (lambda: self.find(queries, *pair))


class ScannFine(Scann):
    """Four times the leaves of the makers' rule of thumb, which is the square root of the rows."""
    name, leaves_factor = "ScaNN fine", 4


class ScannSoar(Scann):
    """The fine tree, with each vector in two leaves."""
    name, leaves_factor, soar_lambda = "ScaNN SOAR", 4, 1.5


PACKAGES = {Scann: "scann", ScannFine: "scann", ScannSoar: "scann",
            Hnswlib: "hnswlib", FaissHnsw: "faiss", FaissFastScan: "faiss", FaissFlat: "faiss",
            UsearchF32: "usearch", UsearchI8: "usearch"}


class Data:
    def __init__(self, q):
        read = lambda name: np.fromfile(os.path.join(q["folder"], name), np.float32).reshape(-1, q["width"])
        self.width, self.metric, self.k = q["width"], q["metric"], q["k"]
        self.base, self.queries = read("base.f32"), read("queries.f32")
        masks = [np.fromfile(os.path.join(q["folder"], f"filter{i}.u8"), np.uint8).astype(bool)
                 for i in range(q["cases"])]
        self.masks = [None if m.all() else m for m in masks]

    def exact_answers(self):
        """The best k rows of each query, without a filter."""
        offset = (self.base ** 2).sum(axis=1) / 2 if self.metric == "l2" else 0
        parts = np.array_split(self.queries, max(1, len(self.queries) // 50))
        return np.vstack([np.argpartition(offset - part @ self.base.T, self.k)[:, :self.k].copy() for part in parts])


def installed(package):
    try:
        __import__(package)
        return True
    except ImportError:
        print(f"{package} is not installed, left out", file=sys.stderr)
        return False


def main():
    data, engines = None, {}
    wanted = os.environ.get("ANN_PEERS")
    kinds = {kind.name: kind for kind, package in PACKAGES.items()
             if (wanted is None or kind.name in wanted.split(",")) and installed(package)}
    for line in sys.stdin:
        q = json.loads(line)
        if q["op"] == "end":
            return
        if q["op"] == "load":
            data = Data(q)
            answer = {"engines": list(kinds)}
        elif q["op"] == "build":
            began = time.process_time()
            engine = engines[q["engine"]] = kinds[q["engine"]](data)
            answer = {"cpu_s": time.process_time() - began, "bytes": engine.bytes}
        else:
            call = engines[q["engine"]].search(data.queries[:q["queries"]], data.k, q["ef"], data.masks[q["case"]])
            answer = {"cpu_us": None, "found": []}
            if call is not None:
                try:
                    began = time.process_time()
                    found = call()
                    took = time.process_time() - began
                    answer = {"cpu_us": took * 1e6, "found": np.asarray(found).astype(np.int64).tolist()}
                except RuntimeError as error:  # hnswlib refuses when it finds fewer than k
                    print(f"{q['engine']}: {error}", file=sys.stderr)
        print(json.dumps(answer), flush=True)


main()
