//! The dataset of a benchmark: vectors, queries, filters, and the exact answers.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;

use flate2::read::GzDecoder;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rayon::prelude::*;

use super::BenchError;
use crate::memory::bitmap::Bitmap;
use crate::memory::matrix::Matrix;
use crate::space::{Metric, RowId, VectorSpace};

/// The number of rows that a search must find.
pub(crate) const K: usize = 10;

/// Vectors, queries, and the filters under which the queries run.
pub(crate) struct BenchDataset {
    pub(crate) name: String,
    pub(crate) space: VectorSpace,
    pub(crate) base: Matrix,
    pub(crate) queries: Matrix,
    pub(crate) cases: Vec<FilterCase>,
}

/// One filter, and the best [`K`] rows under it for each query.
pub(crate) struct FilterCase {
    pub(crate) filter: String,
    pub(crate) rows: Option<Bitmap>,
    /// The exact answers, one list for each query that runs: the first ones of the dataset.
    pub(crate) ground_truth: Vec<Vec<RowId>>,
}

/// The greatest number of queries under a filter. Some engines take a tenth of a second for one.
const FILTERED_QUERIES_MAX: usize = 200;
/// The queries whose exact answers come from one pass over the vectors.
const QUERIES_PER_SCAN: usize = 50;

impl BenchDataset {
    fn new(
        name: String,
        metric: Metric,
        base: Matrix,
        queries: Matrix,
        filters: Vec<(String, Option<Bitmap>)>,
    ) -> Result<Self, BenchError> {
        let space = VectorSpace::new("bench", base.width(), metric)?;
        let prepared = |rows: &Matrix| -> Result<Matrix, BenchError> {
            let mut out = Matrix::with_capacity(rows.width(), rows.row_count());
            rows.iter().try_for_each(|row| space.prepare_vector(row).map(|v| out.push(&v)))?;
            Ok(out)
        };
        let base = prepared(&base)?;
        let queries = prepared(&queries)?;
        let case = |(filter, rows): (String, Option<Bitmap>)| {
            let count = if rows.is_some() { FILTERED_QUERIES_MAX } else { queries.row_count() };
            let case_queries: Vec<&[f32]> = queries.iter().take(count).collect();
            let truth = ground_truth(&space, &base, &case_queries, rows.as_ref());
            FilterCase { filter, rows, ground_truth: truth }
        };
        let cases = filters.into_iter().map(case).collect();
        Ok(Self { name, space, base, queries, cases })
    }

    /// Generates clustered unit vectors. Clusters of uneven size lie around topics, and each is flat in its own way.
    pub(crate) fn generate(
        rows: usize,
        width: usize,
        queries: usize,
        seed: u64,
    ) -> Result<Self, BenchError> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let clusters = (rows / 100).clamp(1, 2000);
        let (all, labels) = generate_clusters(&mut rng, rows + queries, width, clusters);
        let labels = labels.get(..rows).unwrap_or_default();
        let mut filters = vec![("none".to_owned(), None)];
        for share in [0.5, 0.1, 0.01, 0.001] {
            let random: Bitmap = (0..).take(rows).filter(|_| rng.random_bool(share)).collect();
            filters.push((format!("random {share}"), Some(random)));
            let whole = select_whole_clusters(&mut rng, labels, clusters, share);
            filters.push((format!("clusters {share}"), Some(whole)));
        }
        let base = Matrix::from_values(width, all.view().first_rows(rows).values().to_vec());
        let query_rows = Matrix::gather(&all, (0..).skip(rows).take(queries));
        Self::new(format!("synthetic {rows} x {width}"), Metric::Cosine, base, query_rows, filters)
    }

    /// Reads vectors from the files `base.f32` and `queries.f32` in a folder: little-endian values, row after row.
    pub(crate) fn from_raw_files(
        folder: &Path,
        width: usize,
        metric: Metric,
    ) -> Result<Self, BenchError> {
        let read = |name: &str| read_raw(&folder.join(name), width);
        let base = read("base.f32")?;
        let queries = read("queries.f32")?;
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut filters = vec![("none".to_owned(), None)];
        for share in [0.5, 0.1, 0.01, 0.001] {
            let rows = (0..).take(base.row_count()).filter(|_| rng.random_bool(share)).collect();
            filters.push((format!("random {share}"), Some(rows)));
        }
        Self::new(folder.display().to_string(), metric, base, queries, filters)
    }

    /// Reads vectors from the files `items.tsv.gz` and `queries.tsv.gz` in a folder. Each line has a name and the
    /// values.
    pub(crate) fn from_text_files(folder: &Path, metric: Metric) -> Result<Self, BenchError> {
        let base = read_text(&folder.join("items.tsv.gz"))?;
        let queries = read_text(&folder.join("queries.tsv.gz"))?;
        let name =
            folder.file_name().map_or_else(String::new, |n| n.to_string_lossy().into_owned());
        Self::new(name, metric, base, queries, vec![("none".to_owned(), None)])
    }

    /// The queries of a case.
    pub(crate) fn case_queries(&self, case: usize) -> impl Iterator<Item = &[f32]> {
        self.queries.iter().take(self.cases.get(case).map_or(0, |case| case.ground_truth.len()))
    }

    /// Writes the files that external engines read.
    pub(crate) fn export(&self, folder: &Path) -> Result<(), BenchError> {
        write_raw(&folder.join("base.f32"), self.base.values())?;
        write_raw(&folder.join("queries.f32"), self.queries.values())?;
        for (at, case) in self.cases.iter().enumerate() {
            let bits = (0..).take(self.base.row_count());
            let bits = bits.map(|r| u8::from(case.rows.as_ref().is_none_or(|set| set.contains(r))));
            let path = folder.join(format!("filter{at}.u8"));
            std::fs::write(&path, bits.collect::<Vec<u8>>())
                .map_err(|e| BenchError::from_io_error(&path, e))?;
        }
        Ok(())
    }
}

fn ground_truth(
    space: &VectorSpace,
    base: &Matrix,
    queries: &[&[f32]],
    rows: Option<&Bitmap>,
) -> Vec<Vec<RowId>> {
    let find_best = |queries: &[&[f32]]| {
        let mut lists: Vec<Vec<(f32, RowId)>> = vec![Vec::new(); queries.len()];
        for (vector, row) in
            base.iter().zip(0..).filter(|(_, r)| rows.is_none_or(|set| set.contains(*r)))
        {
            for (best, query) in lists.iter_mut().zip(queries) {
                let score = space.score_pair(query, vector);
                if best.get(K - 1).is_none_or(|least| score > least.0) {
                    best.insert(best.partition_point(|other| other.0 >= score), (score, row));
                    best.truncate(K);
                }
            }
        }
        lists.into_iter().map(|best| best.iter().map(|&(_, row)| row).collect())
    };
    queries.par_chunks(QUERIES_PER_SCAN).flat_map_iter(find_best).collect()
}

fn sample_normal(rng: &mut ChaCha8Rng) -> f32 {
    // The Box-Muller transform gives a pair. One of the two is enough here.
    let radius = (-2.0 * (1.0 - rng.random::<f32>()).ln()).sqrt();
    radius * (std::f32::consts::TAU * rng.random::<f32>()).cos()
}

fn sample_normal_matrix(rng: &mut ChaCha8Rng, rows: usize, width: usize) -> Matrix {
    Matrix::from_values(width, (0..rows * width).map(|_| sample_normal(rng)).collect())
}

/// The sum of the rows of `basis`, weighted by `coefficients`.
fn weighted_row_sum(coefficients: &[f32], basis: &Matrix) -> Vec<f32> {
    let mut sum = vec![0.0; basis.width()];
    for (c, row) in coefficients.iter().zip(basis.iter()) {
        for (s, v) in sum.iter_mut().zip(row) {
            *s += c * v;
        }
    }
    sum
}

pub(super) fn generate_clusters(
    rng: &mut ChaCha8Rng,
    count: usize,
    width: usize,
    clusters: usize,
) -> (Matrix, Vec<usize>) {
    let rank = (width / 2).max(2);
    let local = (rank / 2).max(1);
    let basis = sample_normal_matrix(rng, rank, width);
    let spectrum: Vec<f32> = (0..rank).map(|r| 1.0 / (1.0 + r as f32 * 0.15).sqrt()).collect();
    let topics = sample_normal_matrix(rng, 60, rank);
    let shaped = |v: &[f32]| -> Vec<f32> { v.iter().zip(&spectrum).map(|(v, s)| v * s).collect() };
    let homes: Vec<(Vec<f32>, Matrix)> = (0..clusters)
        .map(|_| {
            let topic = shaped(topics.row(rng.random_range(0..60)));
            let own = shaped(sample_normal_matrix(rng, 1, rank).row(0));
            let centre = topic.iter().zip(&own).map(|(t, o)| t * 0.9 + o * 0.75).collect();
            let mut spread = Matrix::with_capacity(rank, local);
            let size = 0.42 * (rank as f32 / local as f32).sqrt() * rng.random_range(0.6..1.4);
            let flat = sample_normal_matrix(rng, local, rank);
            for row in flat.iter() {
                spread.push(&shaped(row).iter().map(|v| v * size).collect::<Vec<_>>());
            }
            (centre, spread)
        })
        .collect();
    let labels = sample_cluster_labels(rng, count, clusters);
    let mut out = Matrix::with_capacity(width, count);
    for &label in &labels {
        let Some((centre, spread)) = homes.get(label) else { continue };
        let at = weighted_row_sum(sample_normal_matrix(rng, 1, local).row(0), spread);
        let at: Vec<f32> = at.iter().zip(centre).map(|(a, c)| a + c).collect();
        let mut vector = weighted_row_sum(&at, &basis);
        let norm = vector.iter().map(|v| v * v).sum::<f32>().sqrt();
        let noise = 0.12 * norm / (width as f32).sqrt();
        for v in &mut vector {
            *v += sample_normal(rng) * noise;
        }
        out.push(&vector);
    }
    (out, labels)
}

/// Draws the cluster of each of `count` points. Cluster `c` has the weight `1 / (c + 1)^0.6`.
fn sample_cluster_labels(rng: &mut ChaCha8Rng, count: usize, clusters: usize) -> Vec<usize> {
    let mut sum = 0.0;
    let ends: Vec<f64> = (1..=clusters)
        .map(|c| {
            sum += (c as f64).powf(-0.6);
            sum
        })
        .collect();
    (0..count)
        .map(|_| rng.random::<f64>() * sum)
        .map(|x| ends.partition_point(|&e| e < x))
        .collect()
}

/// Selects whole clusters in random order, until they make up `share` of the rows.
fn select_whole_clusters(
    rng: &mut ChaCha8Rng,
    labels: &[usize],
    clusters: usize,
    share: f64,
) -> Bitmap {
    let mut order: Vec<usize> = (0..clusters).collect();
    order.shuffle(rng);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a share of them")]
    let wanted = (labels.len() as f64 * share) as usize;
    let of = |cluster: usize| labels.iter().zip(0..).filter(move |(l, _)| **l == cluster);
    order.into_iter().flat_map(of).map(|(_, row)| row).take(wanted).collect()
}

fn read_raw(path: &Path, width: usize) -> Result<Matrix, BenchError> {
    let bytes = std::fs::read(path).map_err(|e| BenchError::from_io_error(path, e))?;
    let values: Vec<f32> = bytes.as_chunks().0.iter().map(|&b| f32::from_le_bytes(b)).collect();
    let whole = values.len() / width.max(1) * width;
    Ok(Matrix::from_values(width, values.get(..whole).unwrap_or_default().to_vec()))
}

fn write_raw(path: &Path, values: &[f32]) -> Result<(), BenchError> {
    let bytes: Vec<u8> = values.iter().flat_map(|v| v.to_le_bytes()).collect();
    let write = || File::create(path)?.write_all(&bytes);
    write().map_err(|e| BenchError::from_io_error(path, e))
}

fn read_text(path: &Path) -> Result<Matrix, BenchError> {
    let source = File::open(path).map_err(|e| BenchError::from_io_error(path, e))?;
    let mut rows = Matrix::default();
    for line in BufReader::new(GzDecoder::new(source).take(1 << 32)).lines() {
        let line = line.map_err(|e| BenchError::from_io_error(path, e))?;
        let values: Result<Vec<f32>, _> = line.split('\t').skip(1).map(str::parse).collect();
        let values = values.map_err(|e| BenchError::Text {
            line: line.chars().take(60).collect(),
            why: e.to_string(),
        })?;
        if rows.width() == 0 {
            rows = Matrix::with_capacity(values.len(), 0);
        }
        if values.len() != rows.width() {
            return Err(BenchError::Text {
                line: line.chars().take(60).collect(),
                why: "another number of values".to_owned(),
            });
        }
        rows.push(&values);
    }
    Ok(rows)
}
