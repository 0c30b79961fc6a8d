//! The optimizer: Adam (Kingma and Ba 2015). Every machine computes the same bits.

use bailiwick_core::math::{add_scaled, dot, normalize_vector};

use crate::{DomainUpdate, EmbeddingModel, Matrix};

/// Decay of the mean gradient (Adam's beta 1).
const MEAN_DECAY: f32 = 0.9;
/// Decay of the mean squared gradient (Adam's beta 2). Its memory is short, since there are few rounds and each sums
/// many examples.
const SQUARE_DECAY: f32 = 0.99;
/// Adam's epsilon. Smaller gradients are rounding errors and move almost nothing. One example's gradient is about
/// 1e-5.
const DENOMINATOR_EPSILON: f32 = 1e-7;

/// Running means of the gradients and of their squares, for target and history vectors.
#[derive(Debug, Clone)]
pub(crate) struct AdamOptimizer {
    /// Lengths of the target vectors. The model holds only their directions. The lengths grow with every step, so
    /// that directions settle. At length 1 each round's negatives would keep shaking the items that few users took.
    pub(crate) lengths: Vec<f32>,
    pub(crate) targets: GradientMoments,
    pub(crate) history: GradientMoments,
    /// `MEAN_DECAY` and `SQUARE_DECAY` to the power of the number of steps, for Adam's bias correction.
    pub(crate) decay_powers: (f64, f64),
}

#[derive(Debug, Clone)]
pub(crate) struct GradientMoments {
    pub(crate) means: Matrix,
    pub(crate) squares: Matrix,
}

impl AdamOptimizer {
    pub(crate) fn new(items: usize, dimensions: usize) -> Self {
        let zeros = || Matrix::zeros(items, dimensions);
        let moments = || GradientMoments { means: zeros(), squares: zeros() };
        Self {
            lengths: vec![1.0; items],
            targets: moments(),
            history: moments(),
            decay_powers: (1.0, 1.0),
        }
    }

    /// Takes one step by the mean gradient of `examples` examples.
    pub(crate) fn step(
        &mut self,
        model: &mut EmbeddingModel,
        total: &DomainUpdate,
        examples: f64,
        rate: f64,
    ) {
        let [by_direction, by_history, _] = total.matrices();
        let part = 1.0 / examples.max(1.0);
        self.decay_powers = (
            self.decay_powers.0 * f64::from(MEAN_DECAY),
            self.decay_powers.1 * f64::from(SQUARE_DECAY),
        );
        let rate = (rate * (1.0 - self.decay_powers.1).sqrt() / (1.0 - self.decay_powers.0)) as f32;
        let (targets, history) = model.vectors_mut();
        let by_target = self.project_gradients(by_direction.to_scaled_matrix(part), targets);
        for (row, length) in targets.rows_mut().zip(&self.lengths) {
            for v in row.iter_mut() {
                *v *= length;
            }
        }
        self.targets.apply_gradients(targets, &by_target, rate);
        for (row, length) in targets.rows_mut().zip(&mut self.lengths) {
            *length = normalize_vector(row);
        }
        self.history.apply_gradients(history, &by_history.to_scaled_matrix(part), rate);
    }

    /// Turns gradients by directions into gradients by vectors. It removes the part that would only make a vector
    /// longer.
    fn project_gradients(&self, mut gradients: Matrix, directions: &Matrix) -> Matrix {
        let rows = gradients.rows_mut().zip(directions.rows());
        for ((gradient, direction), length) in rows.zip(&self.lengths) {
            let along = dot(gradient, direction);
            add_scaled(gradient, direction, -along);
            for g in gradient.iter_mut() {
                *g /= length;
            }
        }
        gradients
    }

    /// Returns whether the item's history vector ever had a gradient, that is, whether any user took the item.
    pub(crate) fn has_history_gradient(&self, item: u32) -> bool {
        self.history.squares.row(item as usize).is_some_and(|row| row.iter().any(|&v| v > 0.0))
    }
}

impl GradientMoments {
    fn apply_gradients(&mut self, vectors: &mut Matrix, gradients: &Matrix, rate: f32) {
        // Whole slices let the processor compute several values at once. Separate rows would not.
        let moments = self.means.values_mut().iter_mut().zip(self.squares.values_mut());
        let places = vectors.values_mut().iter_mut().zip(gradients.values());
        for ((vector, &gradient), (mean, square)) in places.zip(moments) {
            *mean = MEAN_DECAY * *mean + (1.0 - MEAN_DECAY) * gradient;
            *square = SQUARE_DECAY * *square + (1.0 - SQUARE_DECAY) * gradient * gradient;
            *vector -= rate * *mean / (square.sqrt() + DENOMINATOR_EPSILON);
        }
    }
}
